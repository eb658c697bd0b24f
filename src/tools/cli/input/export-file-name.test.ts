import { expect, it } from 'vitest';
import { exportFileFormats, exportFormatForFile } from './export-file-name.ts';

type Name = keyof typeof exportFileFormats;

it.each<[string, Name | undefined, Name]>([
  ['shop.CSV.GZ', undefined, 'csv'],
  ['shop.tsv', undefined, 'tsv'],
  ['shop.csv.tmp', 'csv', 'csv'],
  ['shop.json', undefined, 'json'],
  ['shop.json', 'jsonl', 'jsonl'],
  ['shop.txt', 'csv', 'csv'],
  ['shop.prod', 'json', 'json'],
  ['-', 'tsv', 'tsv'],
  ...'- a.xml/shop .shop a.ndjson a.gz dump.out a.json.1 shop.prod shop.bak1 dump.Monday shop.csv.tmp'
    .split(' ')
    .map((path): [string, undefined, Name] => [path, undefined, 'jsonl']),
])('writes %s with --format %s as %s', (path, named, format) => {
  expect(exportFormatForFile(path, named && exportFileFormats[named])).toBe(exportFileFormats[format]);
});

it.each<[string, Name | undefined, string]>([
  ['shop.XLSX', 'csv', 'cannot be written as .XLSX'],
  ['shop.csv.zst', undefined, 'cannot be written as .zst'],
  ['shop.tar.gz', undefined, 'cannot be written as .tar'],
  ['shop.docx', undefined, 'cannot be written as .docx'],
  ['shop.csv', 'jsonl', 'contradicts'],
  ['shop.jsonl', 'json', 'contradicts'],
])('refuses %s with --format %s', (path, named, sentence) => {
  expect(() => exportFormatForFile(path, named && exportFileFormats[named])).toThrow(sentence);
});
