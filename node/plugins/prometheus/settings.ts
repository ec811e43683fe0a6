/** Declares the settings of the Prometheus endpoints. The names are those of RabbitMQ 3.13. */
import { scalar } from '../../config/setting.ts';
import { prometheusListenerSettings } from '../../config/settings/http.ts';
import { boolean, filledText, listenAddressOrNone, port, text, urlPath } from '../../config/values.ts';

export const prometheusSettings = {
  prometheusPort: scalar({
    key: 'prometheus.tcp.port',
    type: port,
    default: null,
    defaultText: '15692',
    doc: 'Port of the Prometheus endpoints. If a port that is set here is taken, the node does not start. If only the default port is taken, the node logs a warning and starts without the endpoints.',
  }),
  prometheusInterface: scalar({
    key: 'prometheus.tcp.ip',
    type: filledText,
    default: null,
    defaultText: 'all interfaces',
    doc: 'Address on which the Prometheus endpoints accept connections.',
  }),
  prometheusListener: scalar({
    key: 'prometheus.tcp.listener',
    type: listenAddressOrNone,
    default: null,
    defaultText: 'not set',
    doc: 'Replaces `prometheus.tcp.ip` and `prometheus.tcp.port`. With `none`, the node opens no Prometheus port without TLS.',
  }),
  ...prometheusListenerSettings,
  prometheusPath: scalar({
    key: 'prometheus.path',
    type: { ...urlPath, expected: 'a path (/metrics)' },
    default: '/metrics',
    doc: 'Path of the aggregated metrics. `per-object` and `detailed` are below it.',
  }),
  isPrometheusLoginRequired: scalar({
    key: 'prometheus.authentication.enabled',
    type: boolean,
    default: false,
    doc: 'Requires the login of a user with the tag `monitoring` or `administrator`.',
  }),
  isPrometheusPerObject: scalar({
    key: 'prometheus.return_per_object_metrics',
    type: boolean,
    default: false,
    doc: '`/metrics` returns one series for each queue, connection and channel instead of their sums.',
  }),
  prometheusQueueFilter: scalar({
    key: 'prometheus.filter_aggregated_queue_metrics_pattern',
    type: text,
    default: '',
    defaultText: 'none',
    doc: 'Queues whose names match this regular expression are left out of the aggregated queue gauges.',
  }),
};
