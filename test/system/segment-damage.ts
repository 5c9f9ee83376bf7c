/** The fault that damages the segment files of streams. */
import type { Random } from '../support/random.ts'
import type { SimulatedNode } from './node.ts'
import { differenceOfSegments } from './segment-files.ts'

/** Damages the files of one node at a time, and only while all nodes have all pages. So the others can repair it. */
export function damageSegments(nodes: readonly SimulatedNode[], random: Random): boolean {
  const isSound = ({ core, disk }: SimulatedNode) => core?.replica.driver.status().doubt === 0 && !disk.isCorrupt
  const isMember = (node: SimulatedNode) => node.isAmong(node.core!.replica.driver.status().membership?.voters ?? [])
  if (nodes.length < 3 || !nodes.every((node) => isSound(node) && isMember(node) && node.release === 'present'))
    return false
  const { files } = random.pick(nodes).disk
  const paths = files.paths('/streams')
  if (paths.length === 0 || nodes.some(({ isOutdated }) => isOutdated)) return false
  // Check the segments of each node, since a lagging node does not know the newest ones.
  if (nodes.some((node) => differenceOfSegments([node, ...nodes.filter((each) => each !== node)]))) return false
  const path = random.pick(paths)
  if (random.chance(0.6)) files.corrupt(path)
  else if (random.chance(0.5)) files.lose(path)
  else files.setContents(path, files.contents(path).subarray(0, random.below(files.contents(path).length)))
  return true
}
