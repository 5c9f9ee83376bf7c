/** Flow frames for scenarios. */

import type { JobShape } from '../../../wire/frames/flow.ts'
import type { TestFrame } from '../support/frames.ts'
import type { Client } from '../support/world.ts'

/** The shape of a root with `jobs - 1` children. */
export function flatTree(jobs: number): JobShape[] {
  return Array.from({ length: jobs }, (_, i) => ({ depth: Math.min(i, 1), continues: false }))
}

export function flowFrame(client: Client, root: string, children: readonly string[]): TestFrame {
  return {
    ...client.publishFrame(...[root, ...children].map((queue) => `#${queue}`)),
    flow: flatTree(1 + children.length),
  }
}
