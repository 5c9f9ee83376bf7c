/**
 * Makes a node exit when its runner exits, for whatever reason. A node stops when its IPC channel closes, but a paused
 * node cannot and would stay for ever. On Linux the kernel can kill it: `setpriv` of util-linux sets the parent-death
 * signal, and is then replaced by the node.
 */
import { spawnSync } from 'node:child_process'

const COMMAND = ['setpriv', '--pdeathsig', 'KILL', '--'] as const

let isAvailable: boolean | undefined

/** The command to put before a node's own command; empty if `setpriv` is not available. */
export function dyingWithParent(): readonly string[] {
  const [program, ...args] = COMMAND
  isAvailable ??= spawnSync(program, [...args, 'true']).status === 0
  return isAvailable ? COMMAND : []
}
