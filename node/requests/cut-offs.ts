/**
 * Notices that this node has no leader, as when the network has cut it off. Its requests then time out or are lost,
 * and their responders are not to blame. The node learns of that only after the first have failed, so it corrects their
 * recent counts. The metrics keep them, since a counter must not fall.
 */
import { Outcome, type RequestCounts } from '../../wire/model/management/request-counts.ts'

/** An ordinary election ends sooner. This and the next two times are in peer timeouts. */
const LEADERLESS_MIN = 0.5
/** The longest time from a cut until the node has noticed it. A leader in the minority must step down first. */
const NOTICE_MAX = 4
/** For this long after the leader is back, the connections to other nodes may still be down. */
const AFTERMATH = 2
/** The failures of this time are remembered together. */
const STEP_MS = 250

type Unanswered = typeof Outcome.timeout | typeof Outcome.lost

interface Step {
  readonly fromMs: number
  /** How many of each outcome were added to the counts. */
  readonly added: Map<RequestCounts, Record<Unanswered, number>>
}

export class CutOffs {
  readonly #replica: { readonly ready: boolean }
  readonly #peerTimeoutMs: number
  #leaderlessSinceMs: number | undefined
  /** When the node was last seen to be cut off. */
  #cutOffMs = Number.NEGATIVE_INFINITY
  /** The oldest first. */
  readonly #steps: Step[] = []

  constructor(replica: { readonly ready: boolean }, peerTimeoutMs: number) {
    this.#replica = replica
    this.#peerTimeoutMs = peerTimeoutMs
  }

  observe(nowMs: number): void {
    const oldestMs = nowMs - NOTICE_MAX * this.#peerTimeoutMs - STEP_MS
    while (this.#steps.length > 0 && this.#steps[0]!.fromMs < oldestMs) this.#steps.shift()
    this.#leaderlessSinceMs = this.#replica.ready ? undefined : (this.#leaderlessSinceMs ?? nowMs)
    if (nowMs - (this.#leaderlessSinceMs ?? nowMs) < LEADERLESS_MIN * this.#peerTimeoutMs) return
    this.#cutOffMs = nowMs
    for (const { added } of this.#steps.splice(0)) {
      for (const [{ outcomes }, numbers] of added) {
        for (const outcome of [Outcome.timeout, Outcome.lost]) {
          outcomes[outcome]! -= numbers[outcome]
          outcomes[Outcome.cancelled]! += numbers[outcome]
        }
      }
    }
  }

  /** Whether the node was cut off after this time. */
  wasCutOffSince(sinceMs: number): boolean {
    return sinceMs <= this.#cutOffMs
  }

  /** Returns the outcome that the caller must add to the recent `counts`, for a request that has waited since `sinceMs`. */
  judge(outcome: Outcome, counts: RequestCounts, sinceMs: number, nowMs: number): Outcome {
    if (outcome !== Outcome.timeout && outcome !== Outcome.lost) return outcome
    this.observe(nowMs)
    if (this.wasCutOffSince(sinceMs - AFTERMATH * this.#peerTimeoutMs)) return Outcome.cancelled
    const last = this.#steps.at(-1)
    if (last === undefined || nowMs - last.fromMs >= STEP_MS) this.#steps.push({ fromMs: nowMs, added: new Map() })
    const { added } = this.#steps.at(-1)!
    added.getOrInsertComputed(counts, () => ({ [Outcome.timeout]: 0, [Outcome.lost]: 0 }))[outcome]++
    return outcome
  }
}
