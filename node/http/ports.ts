/** Derives the ports of the HTTP services from the configuration, by RabbitMQ's rules. */
import type { NodeConfig } from '../config/config.ts';
import type { HttpOptions } from '../config/settings/http.ts';
import type { TlsSettings } from '../config/settings/tls.ts';
import { addressOf, type ListenAddress } from '../config/values.ts';

export interface HttpPort {
  /** Prefix of its settings: `management.ssl`. */
  readonly prefix: string;
  /** For lists of listeners. */
  readonly protocol: string;
  readonly purpose: string;
  readonly address: ListenAddress;
  readonly options: HttpOptions;
  readonly tls: TlsSettings | null;
}

export function managementPorts(values: NodeConfig): readonly HttpPort[] {
  const plain: HttpPort = {
    prefix: 'management.tcp',
    protocol: 'http',
    purpose: 'HTTP API',
    address: addressOf(values.managementInterface, values.managementPort, 15672),
    options: values.managementHttp,
    tls: null,
  };
  const secure: HttpPort = {
    prefix: 'management.ssl',
    protocol: 'https',
    purpose: 'HTTP API over TLS (HTTPS)',
    address: addressOf(values.managementTlsInterface, values.managementTlsPort, 15671),
    options: values.managementHttps,
    tls: values.managementTls,
  };
  if (values.isManagementListenerTls === true) {
    return [plain.address.isExplicit ? { ...secure, address: plain.address } : secure];
  }
  const hasCertificate = values.managementTls.certFile !== null && values.isManagementListenerTls !== false;
  if (!secure.address.isExplicit && !hasCertificate) return [plain];
  return plain.address.isExplicit || plain.address.host !== null ? [plain, secure] : [secure];
}

export function prometheusPorts(values: NodeConfig): readonly HttpPort[] {
  const ports: HttpPort[] = [];
  if (values.prometheusListener !== 'none') {
    ports.push({
      prefix: 'prometheus.tcp',
      protocol: 'http/prometheus',
      purpose: 'Prometheus exporter API over HTTP',
      address: values.prometheusListener ?? addressOf(values.prometheusInterface, values.prometheusPort, 15692),
      options: values.prometheusHttp,
      tls: null,
    });
  }
  if (values.prometheusTlsPort !== null || values.prometheusTls.certFile !== null) {
    ports.push({
      prefix: 'prometheus.ssl',
      protocol: 'https/prometheus',
      purpose: 'Prometheus exporter API over TLS (HTTPS)',
      address: addressOf(values.prometheusTlsInterface, values.prometheusTlsPort, 15691),
      options: values.prometheusHttps,
      tls: values.prometheusTls,
    });
  }
  return ports;
}
