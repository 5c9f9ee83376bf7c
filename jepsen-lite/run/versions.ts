/** Identifies the build that a run tested, so that the results name it even after the checkout has changed. */
import { execFile } from 'node:child_process'
import { existsSync, readFileSync } from 'node:fs'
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

/** The compiled program (`bin`) of the package that contains this file. */
export function ownBin(): string {
  const { folder, bin } = ownPackage()
  return path.join(folder, bin)
}

/** The package that contains this file. */
export function ownPackage(): { readonly folder: string; readonly bin: string } {
  for (let folder = import.meta.dirname; ; folder = path.dirname(folder)) {
    const manifest = path.join(folder, 'package.json')
    if (existsSync(manifest)) {
      const { bin } = JSON.parse(readFileSync(manifest, 'utf8')) as { bin?: Record<string, string> }
      if (bin?.meshmq !== undefined) return { folder, bin: bin.meshmq }
    }
    if (folder === path.dirname(folder)) throw new Error('jepsen-lite is not in a package with a program named meshmq')
  }
}
