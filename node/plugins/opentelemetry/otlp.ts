/** A span, and its encoding for a collector. Source: OTLP 1.x, `ExportTraceServiceRequest` in the JSON encoding. */
import type { TraceParent } from './traceparent.ts';

/** Numbers are integers. An attribute that is null is left out. */
export type Attributes = Readonly<Record<string, string | number | boolean | null>>;

export const SpanKind = { internal: 1, producer: 4, consumer: 5 } as const;
const STATUS_ERROR = 2;

export interface Span extends TraceParent {
  readonly spanId: string;
  readonly name: string;
  readonly kind: (typeof SpanKind)[keyof typeof SpanKind];
  /** Unix time in whole milliseconds. */
  readonly startMs: number;
  readonly endMs: number;
  readonly attributes: Attributes;
  /** Null if the operation succeeded. */
  readonly error: string | null;
}

/** @param resource describes the node */
export function encodeSpans(resource: Attributes, spans: readonly Span[]): string {
  const scopeSpans = [{ scope: { name: 'warren' }, spans: spans.map(spanJson) }];
  return JSON.stringify({ resourceSpans: [{ resource: { attributes: attributesJson(resource) }, scopeSpans }] });
}

function spanJson({ traceId, spanId, parentSpanId, name, kind, startMs, endMs, attributes, error }: Span): object {
  return {
    traceId,
    spanId,
    parentSpanId,
    name,
    kind,
    startTimeUnixNano: `${startMs}000000`,
    endTimeUnixNano: `${endMs}000000`,
    attributes: attributesJson(attributes),
    status: error === null ? {} : { code: STATUS_ERROR, message: error },
  };
}

function attributesJson(attributes: Attributes): object[] {
  const list: object[] = [];
  for (const [key, value] of Object.entries(attributes)) {
    if (typeof value === 'string') list.push({ key, value: { stringValue: value } });
    else if (typeof value === 'number') list.push({ key, value: { intValue: String(value) } });
    else if (value !== null) list.push({ key, value: { boolValue: value } });
  }
  return list;
}
