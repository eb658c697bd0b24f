/** The device: a replica in this browser. The app reads and writes only the replica, which syncs with a node that answers. */

import { openDevice } from 'tercet/device';
import app from '../tercet.config.ts';

const urls: string = import.meta.env.TERCET_URLS || location.origin;

export const tercet = openDevice(urls.split(','), { app, name: app.name, strictJson: true });
