/** `--turns`: one broker's part in a workload that is measured in short turns. */
import type { RoleProcess } from '../role-process.ts'
import type { TurnTakerParams } from '../roles/turn-taker.ts'
import { cpuSeconds, totalResidentBytes } from '../system.ts'
import type { BrokerBench, Figures, Turns } from './workload.ts'

/** A shared machine keeps its speed for some seconds, so a round of all brokers must be shorter than that. */
export const TURN_SECONDS = 0.5

export class BrokerTurns implements Turns {
  readonly #bench: BrokerBench
  readonly #role: RoleProcess<'turnTaker'>
  /** The queue that gets the messages, if they are stored. */
  readonly #queue: string | undefined
  #acked = 0

  static async open(bench: BrokerBench, params: Omit<TurnTakerParams, 'seconds'>, queue?: string): Promise<Turns> {
    return new BrokerTurns(bench, await bench.role('turnTaker', { ...params, seconds: TURN_SECONDS }), queue)
  }

  private constructor(bench: BrokerBench, role: RoleProcess<'turnTaker'>, queue: string | undefined) {
    this.#bench = bench
    this.#role = role
    this.#queue = queue
  }

  async take(): Promise<Figures> {
    const { pids } = this.#bench.broker
    const cpuBefore = cpuSeconds(pids)
    const { acked, errors, lastError, rate, latency } = await this.#role.turn()
    if (errors > 0) this.#bench.problem(`${errors} calls failed: ${lastError}`)
    this.#acked += acked
    return {
      [this.#queue === undefined ? 'requests/s' : 'msgs/s']: rate,
      'p50 ms': latency.p50Ms,
      'p99 ms': latency.p99Ms,
      'node CPU s/M': ((cpuSeconds(pids) - cpuBefore) / acked) * 1e6,
      'node MB': totalResidentBytes(pids) / 1e6,
    }
  }

  async check(): Promise<void> {
    if (this.#queue !== undefined) await this.#bench.checkStored(this.#queue, this.#acked)
  }
}
