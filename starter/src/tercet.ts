/** The device: a replica in this browser. The app reads and writes only the replica, which syncs with a node that answers. */

import { openDevice } from 'tercet/device';
import app from '../tercet.config.ts';

const urls: string = import.meta.env.TERCET_URLS || location.origin;

/** The login cookie needs the page and the nodes on one site, and browsers count localhost and 127.0.0.1 as two. */
const onThisSite = (url: string) =>
  location.hostname === 'localhost' ? url.replace('//127.0.0.1:', '//localhost:') : url;

export const tercet = openDevice(urls.split(',').map(onThisSite), { app, name: app.name });
