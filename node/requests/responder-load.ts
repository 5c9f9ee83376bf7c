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

export class ResponderLoad {
  /** Requests without any reply. */
  #open = 0
  /** Streams that have begun. They count as load, but their duration is no latency. */
  streams = 0
  #latencyMs = 0
  #samples = 0
  #sampledMs = 0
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

  answered(tookMs: number, nowMs: number): void {
    this.#open--
    this.#failures = 0
    this.#progressMs = nowMs
    this.#sample(tookMs, nowMs)
  }

  unanswered(isFailure: boolean, tookMs: number, nowMs: number): void {
    this.#open--
    if (isFailure) this.failed()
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

  cost(nowMs: number): number {
    const penalty = 1 << (2 * Math.max(0, this.#failures - FAILURES_FREE))
    // Requests run side by side. With their number in place of its root, an idle responder that is ten times slower
    // would cost as much as a sound one with ten requests.
    return Math.sqrt(this.inFlight + 1) * (this.#expectedMs(nowMs) + LATENCY_FLOOR_MS) * penalty
  }

  answersWithin(ms: number, nowMs: number): boolean {
    return this.#failures <= FAILURES_FREE && this.streams === 0 && this.#expectedMs(nowMs) < ms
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
