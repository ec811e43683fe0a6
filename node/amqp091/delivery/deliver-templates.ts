/**
 * Caches the encoded basic.deliver methods of one consumer by address. Addresses are compared by identity: all
 * messages of a cached route share one Address.
 *
 * When the cache is full, further addresses share one template that is rewritten each time. Evicting instead would
 * give no hits for routing keys that are used in rotation.
 */
import { DeliverTemplate } from '../../../proto/amqp091/frame-writer.ts';
import { LazyMap } from '../../../proto/base/lazy-map.ts';
import type { Address } from '../../../proto/entry/address.ts';

/** Maximum number of templates, about 64 KiB per consumer. */
const TEMPLATES_MAX = 256;
/** A full cache is emptied after this many misses, because other addresses are evidently in use. */
const STRANGERS_MAX = 16 * TEMPLATES_MAX;
/** Maximum size of an address: two short strings. */
const ADDRESS_BYTES_MAX = 512;

export class DeliverTemplates {
  private readonly channelNumber: number;
  private readonly consumerTag: string;
  private readonly byAddress = new LazyMap<Address, DeliverTemplate>();
  private lastAddress: Address | null = null;
  private last: DeliverTemplate | null = null;
  private reused: DeliverTemplate | null = null;
  private strangers = 0;

  constructor(channelNumber: number, consumerTag: string) {
    this.channelNumber = channelNumber;
    this.consumerTag = consumerTag;
  }

  /** Returns the template for an address. The result is valid until the next call. */
  templateFor(address: Address): DeliverTemplate {
    if (this.last !== null && this.lastAddress === address) return this.last;
    const template = this.byAddress.get(address) ?? this.make(address);
    this.lastAddress = address;
    this.last = template;
    return template;
  }

  private make(address: Address): DeliverTemplate {
    if (this.byAddress.size >= TEMPLATES_MAX) {
      if (++this.strangers < STRANGERS_MAX) return this.reuse(address);
      this.byAddress.clear();
    }
    this.strangers = 0;
    const template = new DeliverTemplate(this.channelNumber, this.consumerTag, address.bytes.length);
    template.readdress(address.bytes);
    const { last, lastAddress } = this;
    if (last === null) return template; // most consumers see only one address, which needs no table
    if (this.byAddress.size === 0 && last !== this.reused) this.byAddress.set(lastAddress!, last);
    this.byAddress.set(address, template);
    return template;
  }

  private reuse(address: Address): DeliverTemplate {
    this.reused ??= new DeliverTemplate(this.channelNumber, this.consumerTag, ADDRESS_BYTES_MAX);
    this.reused.readdress(address.bytes);
    return this.reused;
  }
}
