/** `--slices`: one broker's part in a workload that is measured in time slices. */
import type { RoleProcess } from '../roles/role-process.ts'
import type { SliceRunnerParams } from '../roles/slice-runner.ts'
import { cpuFigures, meterCpu, totalResidentBytes } from '../stats/system.ts'
import type { BrokerBench, Figures, Slices } from './workload.ts'

/** The speed of a shared machine is stable for only a few seconds, so a round of all brokers must be shorter. */
export const SLICE_SECONDS = 0.5

export class BrokerSlices implements Slices {
  readonly #bench: BrokerBench
  readonly #role: RoleProcess<'sliceRunner'>
  /** The queue that gets the messages, if they are stored. */
  readonly #queue: string | undefined
  #acked = 0

  static async open(bench: BrokerBench, params: Omit<SliceRunnerParams, 'seconds'>, queue?: string): Promise<Slices> {
    return new BrokerSlices(bench, await bench.role('sliceRunner', { ...params, seconds: SLICE_SECONDS }), queue)
  }

  private constructor(bench: BrokerBench, role: RoleProcess<'sliceRunner'>, queue: string | undefined) {
    this.#bench = bench
    this.#role = role
    this.#queue = queue
  }

  async take(): Promise<Figures> {
    const { pids } = this.#bench.broker
    const nodeCpu = meterCpu(pids)
    const { acked, errors, lastError, rate, latency } = await this.#role.slice()
    if (errors > 0) this.#bench.problem(`${errors} calls failed: ${lastError}`)
    this.#acked += acked
    return {
      [this.#queue === undefined ? 'requests/s' : 'msgs/s']: rate,
      'p50 ms': latency.p50Ms,
      'p99 ms': latency.p99Ms,
      ...cpuFigures(nodeCpu(), acked),
      'node MB': totalResidentBytes(pids) / 1e6,
    }
  }

  async check(): Promise<void> {
    if (this.#queue !== undefined) await this.#bench.checkStored(this.#queue, this.#acked)
  }
}
