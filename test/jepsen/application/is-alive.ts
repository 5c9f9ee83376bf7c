/** Tells whether a process runs. An orphan that nobody has reaped does not. */
import { spawnSync } from 'node:child_process'

export function isAlive(pid: number): boolean {
  if (!(pid > 0)) throw new Error(`${pid} is not the id of a process`)
  return /^\s*[^Z\s]/.test(spawnSync('ps', ['-o', 'stat=', '-p', String(pid)], { encoding: 'utf8' }).stdout)
}
