/** Places for real nodes in tests: ports that no other test gets, and a directory on a real disk. */
import { mkdtempSync, statfsSync } from 'node:fs'
import os from 'node:os'
import path from 'node:path'
import { claimPorts } from '../../jepsen-lite/cluster/ports.ts'

/**
 * Claims `count` free ports on loopback for as long as this test file runs. Tests stop nodes and start them again,
 * while other workers and runs of jepsen-lite look for ports on the same machine.
 */
export async function freePorts(count: number): Promise<number[]> {
  return [...(await claimPorts(count)).ports]
}

/** Returns the first of `count` free ports in a row. */
export async function freePortRow(count: number): Promise<number> {
  for (;;) {
    const { ports, release } = await claimPorts(1)
    release()
    const row = await claimPorts(count, ports[0]!).catch(() => undefined)
    if (row !== undefined) return row.ports[0]!
  }
}

/** A new node fills its first log segment with zeros before it is ready. The default size is 16 times this one. */
export const SMALL_SEGMENT_BYTES = 2 * 1024 * 1024

/** The f_type values that statfs reports for file systems in memory: tmpfs and ramfs. */
const MEMORY_FILE_SYSTEMS = [0x01021994, 0x858458f6]

/**
 * Creates a directory on a real disk. Throws if the temporary folder is in memory, since data that survives a crash
 * there proves nothing. Then set TMPDIR to a folder on a disk.
 */
export function realDiskFolder(): string {
  const folder = mkdtempSync(path.join(os.tmpdir(), 'meshmq-test-'))
  if (MEMORY_FILE_SYSTEMS.includes(statfsSync(folder).type)) {
    throw new Error(`${folder} is in memory, so nothing about durability can be shown there: set TMPDIR`)
  }
  return folder
}
