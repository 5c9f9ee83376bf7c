/** The peak throughput of a workload. `soak` and `under-load` run at a percentage of it. */

import type { LoadPath } from '../options.ts'
import { median } from '../stats/figures.ts'
import { sharedWorkloads } from './shared.ts'
import type { BrokerBench } from './workload.ts'

/** The median throughput of `--reps` runs, in messages per second. */
export async function peakOf(bench: BrokerBench, like: LoadPath, size: number): Promise<number> {
  const [workload] = sharedWorkloads(like, { ...bench.options, sizes: [size], features: ['plain'] })
  const rates: number[] = []
  for (let i = 0; i < bench.options.reps; i++) rates.push((await workload!.run(bench))['msgs/s']!)
  return median(rates)
}
