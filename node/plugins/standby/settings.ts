/** Declares the settings of a standby site. */
import { type PeerAddress, parsePeerAddress } from '../../../cluster/transport/peer/address.ts';
import { compilePattern } from '../../../proto/base/patterns/pattern.ts';
import type { PluginSettings } from '../../config/plugin-settings.ts';
import { family, scalar, type ValuesOf } from '../../config/setting.ts';
import { filledText, listenAddress, secret } from '../../config/values.ts';

const USUAL_PORT = 25680;

export const standbySettings = {
  otherSite: family<readonly PeerAddress[]>({
    key: 'standby.other_site.*',
    prefix: 'standby.other_site',
    suffixes: null,
    empty: [],
    default: [],
    defaultText: 'none',
    expected: `a host, or a host with a port (mq1.west.example:${USUAL_PORT})`,
    doc: 'The nodes of the [other site](../operating/standby.md). Both sites need it, on all nodes.',
    add: (addresses, _suffix, text) => {
      const address = parsePeerAddress(text, USUAL_PORT);
      return address && [...addresses, address];
    },
  }),
  cookieFile: scalar({
    key: 'standby.cookie_file',
    type: filledText,
    default: null,
    doc: 'A file with a secret of at least 20 characters that both sites share. It authenticates and encrypts their connections.',
  }),
  cookie: scalar({
    key: 'standby.cookie',
    type: secret,
    default: null,
    doc: 'That secret itself. It applies if there is no file.',
  }),
  listener: scalar({
    key: 'standby.listener',
    type: listenAddress,
    default: { host: null, port: USUAL_PORT, isExplicit: false },
    defaultText: String(USUAL_PORT),
    doc: 'The port for the other site. It is open only if `standby.other_site` is set.',
  }),
  exclude: scalar({
    key: 'standby.exclude',
    type: {
      expected: 'a regular expression',
      parse: (text) => (text !== '' && compilePattern(text).type === 'pattern' ? text : null),
    },
    default: null,
    doc: 'The standby copies no messages of the queues and streams whose names match this regular expression.',
  }),
};

export type StandbySettings = ValuesOf<typeof standbySettings>;

export const settings: PluginSettings = { title: 'Standby site', declared: [standbySettings] };
