/** Compares the segment files of simulated nodes. */
import { PAGE_BYTES } from '../../node/machine/index.ts'
import { checkPages } from '../../node/streams/page.ts'
import type { SimulatedNode } from './node.ts'

/**
 * Describes the first page of the first node's segments that a node lacks, or that differs between nodes. It reads the
 * disks directly, and so repairs nothing.
 */
export function differenceOfSegments(nodes: readonly SimulatedNode[]): string | undefined {
  for (const { name, pages } of nodes[0]!.core!.replica.machine.streams.segments()) {
    const path = `/streams/${name}`
    let first: Uint8Array | undefined
    for (const { id, disk } of nodes) {
      if (!disk.files.paths('/streams').includes(path)) return `${id} lacks ${name}`
      // A file that has lost only the zeros at the end of a page reads the same.
      const bytes = Buffer.concat([disk.files.contents(path)], pages * PAGE_BYTES)
      const page = checkPages(name, 0, pages, bytes).indexOf(false)
      if (page >= 0) return `${id} lacks page ${page} of ${name}`
      first ??= bytes
      if (Buffer.compare(first, bytes) !== 0) return `${id} and ${nodes[0]!.id} have different bytes in ${name}`
    }
  }
  return undefined
}
