/** Identifies the build that a run tested, so that the results name it even after the checkout has changed. */
import { execFile } from 'node:child_process'
import path from 'node:path'
import process from 'node:process'
import { promisify } from 'node:util'
import type { Versions } from './result.ts'

const run = promisify(execFile)

export async function versionsOf(bin: string): Promise<Versions> {
  const { stdout } = await run(process.execPath, [bin, '--version'])
  return {
    meshmq: stdout.trim(),
    node: process.version,
    commit: await commitOf(path.dirname(bin)),
    platform: `${process.platform} ${process.arch}`,
  }
}

/** Returns the directory's git commit, or undefined outside a checkout or without git. */
async function commitOf(directory: string): Promise<string | undefined> {
  try {
    const { stdout } = await run('git', ['describe', '--always', '--abbrev=40', '--exclude=*', '--dirty'], {
      cwd: directory,
    })
    return stdout.trim()
  } catch {
    return undefined
  }
}
