/** Loads modules of the previous release from its package (test/releases), so that they run in this process. */
import { existsSync, renameSync } from 'node:fs'
import path from 'node:path'
import { pathToFileURL } from 'node:url'
import { crc32 } from 'node:zlib'
import { releasedPackage } from '../releases/released.ts'

/** Imports a module with this source text, whose paths are relative to the release's package. */
export async function importRelease<Exports>(contents: string): Promise<Exports> {
  const directory = releasedPackage()
  const file = path.join(directory, `simulated-${crc32(contents)}.js`)
  if (!existsSync(file)) await bundle(directory, contents, file)
  return (await import(pathToFileURL(file).href)) as Exports
}

/** Bundles the release's files into one, which loads much faster. */
async function bundle(directory: string, contents: string, file: string): Promise<void> {
  const { build } = await import('esbuild')
  const scratch = `${file}.${process.pid}.js`
  await build({
    stdin: { contents, resolveDir: directory },
    outfile: scratch,
    bundle: true,
    platform: 'node',
    format: 'esm',
    packages: 'external',
    logLevel: 'silent',
  })
  // Several processes may do this at the same time, so each puts a complete file in place.
  renameSync(scratch, file)
}
