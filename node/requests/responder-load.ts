/**
 * What one node has seen of one responder, and what a further request to it would cost. The node counts only its own
 * clients' requests. Those of other nodes show in the latency.
 */

/** Added to each latency, so that the noise and the hops of fast responders decide nothing. */
const LATENCY_FLOOR_MS = 2
/** A responder that loses its turns gets a request after this time, which shows whether it has recovered. */
const PROBE_MS = 1_000
/** The pause between probes grows up to this, while they fail or stay unanswered. */
const PROBE_MS_MAX = 8_000
/** This many failures in a row cost nothing, since they may be the callers' fault. */
const FAILURES_FREE = 1
const FAILURES_MAX = 12
/** The weight of a new sample in the average latency. After a pause it is higher. */
const SAMPLE_WEIGHT = 0.1
/**
 * Errors end early, and so hide a responder's latency and load. With less than this share of a rival's successes, it
 * therefore counts as no faster and no less busy than that rival.
 */
const DOUBTFUL_SUCCESSES = 0.8
/** With less than this share, it is avoided. The margin keeps responders equal that all have hardly any successes. */
const AVOIDED_SUCCESSES = 0.5
const SUCCESS_MARGIN = 0.1
const AVOIDED_FACTOR = 4
/** For a stream, silence counts from this time beyond the latency on, and by this factor at most: a feed may be quiet. */
const STREAM_PATIENCE_MS = 250
const STREAM_SILENCE_FACTOR_MAX = 4

export class ResponderLoad {
  /** Requests without any reply. */
  #open = 0
  /** Streams that have begun. They count as load, but their duration is no latency. */
  streams = 0
  /** Streams, with those that wait for their first chunk. */
  placedStreams = 0
  /** A moving average of the share of requests that end without an error of any kind. */
  #successes = 1
  #latencyMs = 0
  #samples = 0
  #sampledMs = 0
  /** When a request last ended with a success or an error. */
  #endedMs = 0
  /** When the responder last answered, or got a request while it had none. */
  #progressMs = 0
  #pickedMs: number
  /** The failures since the last answer. */
  #failures = 0

  constructor(nowMs: number) {
    this.#pickedMs = nowMs
  }

  get inFlight(): number {
    return this.#open + this.streams
  }

  begin(nowMs: number): void {
    if (this.#open++ === 0) this.#progressMs = nowMs
    this.#pickedMs = nowMs
  }

  /** Ends a request that says nothing about the responder. */
  drop(): void {
    this.#open--
  }

  answered(tookMs: number, nowMs: number, isFirstChunk = false): void {
    this.#open--
    this.#failures = 0
    this.#progressMs = nowMs
    // After a pause, a whole answer counts for more, since it may be the probe of a responder that has recovered.
    const pauseMs = isFirstChunk ? 0 : nowMs - this.#endedMs
    this.#successes += Math.min(1, SAMPLE_WEIGHT + pauseMs / PROBE_MS) * (1 - this.#successes)
    this.#endedMs = nowMs
    this.#sample(tookMs, nowMs)
  }

  /** The responder works, but its answer is an error, such as "out of stock". */
  answeredWithError(tookMs: number, nowMs: number): void {
    this.#failures = 0
    this.#progressMs = nowMs
    this.unanswered(false, tookMs, nowMs)
    this.#erred(nowMs)
  }

  /** Turns the success that the stream's first chunk has counted into an error. */
  endedStreamWithError(): void {
    this.#successes = Math.max(0, this.#successes - SAMPLE_WEIGHT)
  }

  #erred(nowMs: number): void {
    this.#successes *= 1 - SAMPLE_WEIGHT
    this.#endedMs = nowMs
  }

  unanswered(isFailure: boolean, tookMs: number, nowMs: number): void {
    this.#open--
    if (isFailure) {
      this.failed()
      this.#erred(nowMs)
    }
    // A fast failure must not make the responder look fast.
    if (tookMs > this.#latencyMs) this.#sample(tookMs, nowMs)
  }

  failed(): void {
    this.#failures = Math.min(this.#failures + 1, FAILURES_MAX)
  }

  #sample(tookMs: number, nowMs: number): void {
    // The first request meets code that is not compiled yet, and connections that are not open yet.
    if (this.#samples++ === 0) return
    const weight = this.#samples === 2 ? 1 : Math.min(1, SAMPLE_WEIGHT + (nowMs - this.#sampledMs) / PROBE_MS)
    this.#latencyMs += weight * (tookMs - this.#latencyMs)
    this.#sampledMs = nowMs
  }

  /** What a further request would cost here, for a comparison with `rival`. */
  cost(rival: ResponderLoad, isStream: boolean, nowMs: number): number {
    const floor = this.isDoubtfulBeside(rival) ? rival : this
    const isAvoided = this.#successes + SUCCESS_MARGIN < AVOIDED_SUCCESSES * rival.#successes
    const penalty = (1 << (2 * Math.max(0, this.#failures - FAILURES_FREE))) * (isAvoided ? AVOIDED_FACTOR : 1)
    if (isStream) {
      // A stream stays where it is, so the latency of its first chunk does not matter.
      const silence = this.#expectedMs(nowMs) / (Math.max(this.#latencyMs, rival.#latencyMs) + STREAM_PATIENCE_MS)
      const streams = Math.max(this.placedStreams, floor.placedStreams)
      return (streams + 1) * Math.min(Math.max(1, silence), STREAM_SILENCE_FACTOR_MAX) * penalty
    }
    const expectedMs = Math.max(this.#expectedMs(nowMs), floor.#latencyMs)
    // Requests run side by side. With their number in place of its root, an idle responder that is ten times slower
    // would cost as much as a sound one with ten requests.
    return Math.sqrt(Math.max(this.inFlight, floor.inFlight) + 1) * (expectedMs + LATENCY_FLOOR_MS) * penalty
  }

  isDoubtfulBeside(rival: ResponderLoad): boolean {
    return this.#successes < DOUBTFUL_SUCCESSES * rival.#successes
  }

  /** Whether it has so many errors that it would be doubtful beside a responder without any. */
  get hasErrors(): boolean {
    return this.#successes < DOUBTFUL_SUCCESSES
  }

  get isFailing(): boolean {
    return this.#failures > FAILURES_FREE
  }

  answersWithin(ms: number, nowMs: number): boolean {
    return !this.isFailing && this.placedStreams === 0 && this.#expectedMs(nowMs) < ms
  }

  /** A silent responder gets probes too, since its open request may just be a long one. */
  isDueForProbe(nowMs: number): boolean {
    const silentMs = this.#open === 0 ? 0 : this.#pickedMs - this.#progressMs
    const backoffMs = PROBE_MS << Math.max(0, this.#failures - FAILURES_FREE - 1)
    return nowMs - this.#pickedMs > Math.min(Math.max(backoffMs, silentMs), PROBE_MS_MAX)
  }

  /** A responder that has stopped answering looks slower with each millisecond, long before any timeout. */
  #expectedMs(nowMs: number): number {
    return this.#open === 0 ? this.#latencyMs : Math.max(this.#latencyMs, nowMs - this.#progressMs)
  }
}
