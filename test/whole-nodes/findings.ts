/** Faults that the search has found, each with the shortened plan that showed it. */

export const findings: Readonly<Record<string, string>> = {
  'a node that restarts with a rule for conflicts logs an error': '7 restart:9094+5',
  'a restored copy merges conflicts before it has its validation function':
    '6 write:8877+196 write:2511+2135 backup:8361+1037',
  'a bootstrapping leaderless replica takes a write that the validation function forbids':
    '120 grow:8579+2070 cut:5510+899 write:6476+383',
  'a repeated `node add` is refused before all nodes list the new member':
    '128 damage-links:6744+32 slow-node:7005+1 grow:4470+19 restart:6518+125',
  'a join through a node that has just started fails, and blames the secret': '120 grow:8579+2070',
  'a switch loses the words of a live editor who has left': '32 edit-live:15+0 switch:2+450',
  'a removed node takes the words of a live editor with it': '5113 edit-live:7120+0 shrink:5201+150',
  'a live text that a former leader cannot store is logged as a defect':
    '1020 restart:3072+598 edit-live:5313+29 cut:2358+355',
  'an answer that breaks off in the process looks like a file that cannot be written':
    '16 restore:2893+9693 pass-days:7279+113',
  "a template's validation function refuses a restore": '56 write:7598+2024 set-back:7404+209',
  'a backup leaves out a database that is switched meanwhile': '10 backup:3560+183 switch:6486+89',
  'a node that grows to three keeps one copy, and says that all is well': '37 grow:1873+19252 lose-disk:7132+1296',
  'leaderless nodes merge under a validation function': '29 pouchdb:5798+1488 write:8042+3829',
  'a purged replication keeps running': '1 replicate:2+0 replicate:3+0',
  'a new node keeps a copy of a deleted database that was switched twice':
    '4032 write:1+0 write:2+100 write:3+100 write:4+100 backup:6360+500 switch:1022+100 switch:1565+5000 set-back:864+3000 grow:7044+100 shrink:7409+10 grow:6827+10 shrink:2905+10',
  'a new cluster says that all is well, and answers 404 for `_users`': '3014 write:1+0',
  'the model misses the resolution that a removal has seen': '200 remove-sides:7148+0 resolve-conflict:3646+1000',
  'the model dates the edits of a new device one by one':
    '7011 edit-fields:8620+3888 restart:74+1915 write:1364+4 go-offline:7535+1735 write:9387+4 edit-fields:2575+2100 edit-fields:1060+2634 edit-fields:6541+1029',
  'an overwrite leaves out the losing side of a conflict that was resolved since':
    '61091 keep-writing:5154+5375 device:4187+4012 backup:350+1869 resolve-conflict:6047+2181 overwrite:423+3995',
  'an edit that a device sends again to a node with a fast clock wins against the edit that was made from it':
    '657583530 cut:8518+3788 sweep:8402+7768 edit-together:6982+3479 cut:6521+68',
  'the model looks for a local document of a rebuilt leaderless database at any node':
    '852256140 invite:5038+1064 trespass:2600+2015 rebuild:3459+2294 grow:1371+9057',
  'the model misses a deletion whose undo is refused, because the nodes have forgotten the document':
    '225247321 undo-deletion:5100+9291 crash-after-batch:7297+5 pass-days:4393+3061',
  'the operator never decides on the quarantine for which a switch waits':
    '891626715 delete:4678+3446 pass-days:7911+3567 switch:4802+36 edit-fields:6340+2551',
  'a running backup fails for good after all nodes were replaced between two points':
    '249946479 capture:185+1326 restore-over-new:5069+380 replace-node:291+1067 replace-node:4014+39 replace-node:7640+3160',
  'a crash after the creation of a database loses its rule for conflicts': '26 rebuild:33+0',
  'a node logs a defect when a checkpoint of a peer meets a database that a snapshot replaces':
    '214 transact:6012+942 edit-together:650+0 rebuild:214+0 check:3119+20 pass-days:2406+141 read:9530+357 write:3575+22 invite:9060+0 keep-points:8031+297 pass-days:8094+31 delete:5344+272 poll-feed:8050+292 fill-quota:7245+2 write:1006+1062 remove-person:9907+326 damage-links:2294+46 attach:868+5 delete:9027+1 hand-over:3618+34 read:7122+220 edit-together:5166+45 keep-writing:4823+20 tick-task:5933+203 edit-together:4778+479 backup:7830+3 write:8860+1 follow-template:3601+49 compact:401+1837 check:5847+87 slow-node:7499+6 query:2962+1 check:4266+0 follow-template:7249+2 edit-together:7376+5 fail-bucket:4225+108 damage-links:8037+442 clear-list:301+899 backup:4447+1853 remove-person:8237+156 attach:2385+4 lose-disk:7084+363 attach:3040+3 read:9129+857 device:7826+357 transact:6218+26',
  'a device takes a restored merge for an imported copy, and keeps its sets apart':
    '439653441 write:2957+740 slow-node:1621+5584 compact:9007+2 edit-together:3042+1279 edit-fields:1029+1577 remove-sides:301+166 keep-points:7436+5 write:2561+1813 set-back:9969+5 edit-fields:5777+3 keep-writing:871+3 edit-fields:1784+384 write:8008+109 write:6335+1 compact:3163+493 share-bucket:6998+55 keep-points:7624+15 restart:140+2 edit-fields:3408+298 edit-fields:9201+5 query:5644+17 write:4210+3917 edit-fields:6254+274 edit-fields:4128+572',
  'the model misses a conflict that a backup has caught before its merge':
    '439653431 overwrite:7737+174 edit-fields:9694+33 sweep-bucket:4920+3876',
  'the model misses that a rebuilt cluster forgets an old tombstone':
    '160935654 device:7428+2904 rebuild:9559+113 shrink:8977+3867 pass-days:2963+6303 outstay:5731+15 delete:3466+478',
  'the model asks only one node for a local document that a rebuild has put on another':
    '160935685 slow-node:4166+755 erase-person:6075+1465 rebuild:9326+893',
  "a tab's save ends the side of another tab, once a node has merged its own side":
    '847301680 two-tabs:2323+3081 edit-fields:1916+3154',
  'a second run of `node replace` fails at a follower that does not list the new node yet':
    '847301693 write:4090+1831 compact:303+2550 share-bucket:730+403 edit-together:3765+18 remove-person:490+169 grow:9994+16 edit-together:2153+443 write:8978+13 write:5097+8666 replace-node:6994+65 damage-links:9168+14 write:9399+12 crash-after-batch:1455+6073',
};
