/** Encodes connection.start. It is the same for most clients, so the frame of the previous client is kept. */
import { methodFrame } from '../../../proto/amqp091/frame-writer.ts';
import type { ProtocolVersion } from '../../../proto/amqp091/versions.ts';
import type { ProductInfo } from '../../network/front-end-context.ts';
import { serverProperties } from '../server-properties.ts';

export class StartFrame {
  private key = '';
  private frame: Buffer = Buffer.alloc(0);

  /**
   * Returns the frame, which the caller must not change. Between calls, `product` may change only in its cluster name.
   */
  encode(version: ProtocolVersion, mechanisms: string, product: ProductInfo): Buffer {
    const key = `${version}/${mechanisms}/${product.clusterName()}`;
    if (key === this.key) return this.frame;
    const isOld = version === '0-8';
    this.key = key;
    this.frame = methodFrame(0, {
      name: 'connection.start',
      versionMajor: isOld ? 8 : 0,
      versionMinor: isOld ? 0 : 9,
      serverProperties: serverProperties(product, !isOld),
      mechanisms,
      locales: 'en_US',
    });
    return this.frame;
  }
}
