/** The workloads that every broker can run, with one entry for each row of the results. */

import { type BenchOptions, type SharedName, sharedNames, type WorkloadName } from '../options.ts'
import { windowFor } from './byte-limits.ts'
import { consumeWorkload } from './consume.ts'
import { appendWorkload, coldPublishWorkload, publishWorkload } from './publish.ts'
import { requestWorkload } from './request.ts'
import { replayWorkload } from './streams.ts'
import type { Workload } from './workload.ts'

const PUBLISHERS = 64

export function isShared(name: WorkloadName): name is SharedName {
  return sharedNames.some((shared) => shared === name)
}

export function sharedWorkloads(name: SharedName, options: BenchOptions): Workload[] {
  const { sizes, features } = options
  switch (name) {
    case 'publish':
      return sizes.map((size) => publishWorkload(name, size, windowFor(options, size)))
    case 'publish-consume':
      return sizes.flatMap((size) => features.map((feature) => consumeWorkload(name, size, options, feature)))
    case 'fan-out':
      return sizes.map((size) => consumeWorkload(name, size, options))
    case 'request-reply':
      return (['same node', 'two nodes'] as const).flatMap((distance) =>
        [1, 64].map((inFlight) => requestWorkload(inFlight, distance)),
      )
    case 'append':
      return sizes.map((size) => appendWorkload(size, windowFor(options, size)))
    case 'replay':
      return sizes.map(replayWorkload)
    case 'publish-latency':
      return sizes.map((size) => publishWorkload(name, size, 1))
    case 'publishers':
      return sizes.map((size) => publishWorkload(name, size, PUBLISHERS))
    case 'cold-publish':
      return sizes.map((size) => coldPublishWorkload(size, options.messages))
  }
}
