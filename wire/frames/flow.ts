/**
 * The section of a flow frame, which arranges the frame's messages as a tree (publish.ts). The messages are in
 * depth-first order, each parent before its children. Flows exist since machine version 6.
 *
 *     u8[count] bits 0 to 6: the depth, which is 0 for the root | bit 7: the job runs although children have failed
 */

import { limits } from '../limits.ts'

const CONTINUES_BIT = 128

/** The place of one job in its tree. */
export interface JobShape {
  readonly depth: number
  readonly continues: boolean
}

export function encodeFlowShape(jobs: readonly JobShape[]): Uint8Array {
  return Uint8Array.from(jobs, ({ depth, continues }) => depth + (continues ? CONTINUES_BIT : 0))
}

/** Parses a flow's tree. Returns undefined unless it is one tree of `count` jobs within the limits. Never throws. */
export function readFlowShape(section: Uint8Array, count: number): JobShape[] | undefined {
  if (section.length !== count || count > limits.jobsPerFlowMax) return undefined
  const jobs: JobShape[] = []
  for (const byte of section) {
    const depth = byte % CONTINUES_BIT
    if (!mayFollow(jobs.at(-1), depth)) return undefined
    jobs.push({ depth, continues: byte >= CONTINUES_BIT })
  }
  return jobs
}

/** Whether a job of this depth can come after `previous` in depth-first order. */
export function mayFollow(previous: JobShape | undefined, depth: number): boolean {
  return previous === undefined ? depth === 0 : depth > 0 && depth <= previous.depth + 1 && depth < limits.flowLevelsMax
}
