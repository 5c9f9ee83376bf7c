/**
 * The program of a release, to run beside the present build. test/releases/NAME/package.tgz is the result of `npm pack`
 * for that commit, without declarations, source maps, bundles, the dashboard and the fault-injection suite.
 */
import { execFileSync } from 'node:child_process'
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs'
import path from 'node:path'
import { gunzipSync } from 'node:zlib'

const root = path.resolve(import.meta.dirname, '../..')

/**
 * The program is unpacked into the checkout, so that it finds its dependencies in node_modules. Those that the product
 * no longer needs stay as devDependencies: `fast-xml-builder` for release 0.3.0.
 */
export function releasedPackage(release: string): string {
  const releases = path.join(root, 'data/releases')
  const target = path.join(releases, release)
  if (existsSync(target)) return target
  mkdirSync(releases, { recursive: true })
  const scratch = mkdtempSync(path.join(releases, 'unpacking-'))
  execFileSync('tar', ['-xzf', path.join(import.meta.dirname, release, 'package.tgz'), '-C', scratch])
  try {
    renameSync(path.join(scratch, 'package'), target)
  } catch (error) {
    // Another test process has unpacked it first.
    if (!existsSync(target)) throw error
  }
  rmSync(scratch, { recursive: true, force: true })
  return target
}

export function releasedBin(release: string): string {
  return path.join(releasedPackage(release), 'dist/node/cli/main.js')
}

/** Unpacks a data directory that a release wrote. */
export function unpack(from: string, to: string): void {
  for (const entry of readdirSync(from, { recursive: true, withFileTypes: true })) {
    if (!entry.isFile()) continue
    const packed = path.join(entry.parentPath, entry.name)
    const file = path.join(to, path.relative(from, packed).replace(/\.gz$/, ''))
    mkdirSync(path.dirname(file), { recursive: true })
    writeFileSync(file, gunzipSync(readFileSync(packed)))
  }
}
