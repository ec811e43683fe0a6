/** Repeats the CONNECT of a STOMP client on the old broker. Source: STOMP 1.2, "Connecting". */
import { StompError } from '../../../../proto/stomp/errors.ts';
import { STOMP_VERSIONS } from '../../../../proto/stomp/frame-head.ts';
import { FrameParser } from '../../../../proto/stomp/frame-parser.ts';
import { frameText, type Header } from '../../../../proto/stomp/frame-writer.ts';
import { CALLER_HEADER } from '../../../http/route.ts';
import type { StompGreeting } from '../../../network/relay.ts';
import { type Dialect, type PasswordCredentials, unrelayable } from './dialect.ts';
import { StompFrameEnds } from './frame-ends.ts';
import { Unreachable, type Upstream } from './upstream.ts';

export class StompDialect implements Dialect {
  readonly label = 'stomp';
  readonly clientName = null;
  readonly status: Dialect['status'];
  readonly webSocketMessages: 'text' | 'binary';
  private readonly greeting: StompGreeting;
  private readonly credentials: PasswordCredentials;

  constructor(greeting: StompGreeting, credentials: PasswordCredentials) {
    this.greeting = greeting;
    this.credentials = credentials;
    this.status = { protocol: `STOMP ${greeting.version}`, clientProperties: {} };
    this.webSocketMessages = greeting.prefersText ? 'text' : 'binary';
  }

  frameEnds(): StompFrameEnds {
    return new StompFrameEnds();
  }

  async greet(upstream: Upstream): Promise<readonly Buffer[]> {
    const { vhost, version, heartbeat, firstFrame } = this.greeting;
    const { user, password } = this.credentials;
    if ([vhost, user, password].some((text) => text.includes('\0') || (version === '1.0' && text.startsWith(' ')))) {
      throw unrelayable(this.credentials, 'STOMP cannot carry NUL, and version 1.0 no leading space');
    }
    const headers = {
      'accept-version': version,
      'heart-beat': heartbeat,
      host: vhost,
      login: user,
      passcode: password,
      [CALLER_HEADER]: upstream.own.clusterId(),
    };
    upstream.send(Buffer.from(frameText('CONNECT', Object.entries(headers), '', '1.2')));
    const frame = await upstream.read(this.frameEnds());
    const error = errorIn(frame);
    if (error !== null) throw error;
    return firstFrame === null ? [frame] : [];
  }

  goodbye(text: string): Buffer {
    const headers: Header[] = [
      ['message', 'connection_forced'],
      ['content-type', 'text/plain'],
      ['version', STOMP_VERSIONS.join()],
    ];
    return Buffer.from(frameText('ERROR', headers, text, this.greeting.version));
  }
}

/** Returns null for CONNECTED. @throws Unreachable for a frame that is not ERROR either */
function errorIn(frame: Buffer): StompError | null {
  if (/^CONNECTED\r?\n/.test(frame.toString('latin1'))) return null;
  const errors: StompError[] = [];
  const parser = new FrameParser(
    {
      onFrame({ command, headers }, bytes, start, end) {
        const text = bytes.toString('utf8', start, end);
        if (command === 'ERROR') errors.push(new StompError(headers.get('message') ?? 'Bad CONNECT', text, true));
      },
    },
    frame.length,
  );
  try {
    parser.push(frame);
  } catch {
    // A fault of the old broker, which the next line reports.
  }
  if (errors.length === 0) throw new Unreachable('expected CONNECTED or ERROR');
  return errors[0]!;
}
