/**
 * The metrics of OpenTelemetry's semantic conventions for messaging systems. Their attributes are operation and queue.
 * The topic is left out because of its cardinality: an application may have a topic for each order.
 */
import type { Attributes, Counter, Histogram, Meter } from '@opentelemetry/api'

/** The histogram bucket boundaries that OpenTelemetry's semantic conventions recommend, in seconds. */
const explicitBucketBoundaries = [0.005, 0.01, 0.025, 0.05, 0.075, 0.1, 0.25, 0.5, 0.75, 1, 2.5, 5, 7.5, 10]

export class MessagingMetrics {
  readonly #sent: Counter
  readonly #consumed: Counter
  readonly #operations: Histogram
  readonly #processes: Histogram

  constructor(meter: Meter) {
    const duration = { unit: 's', advice: { explicitBucketBoundaries } }
    this.#sent = meter.createCounter('messaging.client.sent.messages', {
      unit: '{message}',
      description: 'Messages that the client has tried to send',
    })
    this.#consumed = meter.createCounter('messaging.client.consumed.messages', {
      unit: '{message}',
      description: 'Messages that handlers got',
    })
    this.#operations = meter.createHistogram('messaging.client.operation.duration', {
      ...duration,
      description: 'Time from a call that sends a message to its outcome',
    })
    this.#processes = meter.createHistogram('messaging.process.duration', {
      ...duration,
      description: 'Time that handlers take',
    })
  }

  /** `errorType` is undefined if the cluster accepted the message. */
  sent(attributes: Attributes, seconds: number, errorType: string | undefined): void {
    const labels = withError(attributes, errorType)
    this.#sent.add(1, labels)
    this.#operations.record(seconds, labels)
  }

  processed(attributes: Attributes, seconds: number, errorType: string | undefined): void {
    const labels = withError(attributes, errorType)
    this.#consumed.add(1, labels)
    this.#processes.record(seconds, labels)
  }
}

function withError(attributes: Attributes, errorType: string | undefined): Attributes {
  return errorType === undefined ? attributes : { ...attributes, 'error.type': errorType }
}
