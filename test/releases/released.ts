/**
 * The program of the previous release, to run beside the present build. Its package.tgz has the modules of that
 * commit's package, without declarations, source maps, bundles, the dashboard and the fault-injection suite.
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
import { pathToFileURL } from 'node:url'
import { gunzipSync } from 'node:zlib'
import { buildSync } from 'esbuild'
import { NEWEST_RELEASE } from './releases.ts'

const root = path.resolve(import.meta.dirname, '../..')
/** The packages with native parts, and the fault-injection suite, which the archives lack. */
const NOT_BUNDLED = ['@node-rs/crc32', 'level', 'lz4-napi', 'msgpackr', '*/jepsen-lite/index.js']

/**
 * The program is unpacked into the checkout, so that it finds its dependencies in node_modules. Those that the product
 * no longer needs stay as devDependencies until the next release.
 */
export function releasedPackage(): string {
  const { release } = NEWEST_RELEASE
  const target = path.join(root, 'data/releases', release)
  const archive = path.join(import.meta.dirname, release, 'package.tgz')
  makeOnce(target, (folder) => execFileSync('tar', ['-xzf', archive, '--strip-components=1', '-C', folder]))
  return target
}

/** Imports a module of the release by its path below `dist`. */
export function importReleased(module: string) {
  return import(pathToFileURL(path.join(releasedPackage(), 'dist', module)).href)
}

/** The command line of the release. It is bundled on first use, since loading its modules would double the cost of a start. */
export function releasedBin(): string {
  const dist = path.join(releasedPackage(), 'dist')
  const target = path.join(dist, 'bin')
  makeOnce(target, (outdir) =>
    buildSync({
      entryPoints: [path.join(dist, 'node/cli/main.js')],
      outdir,
      bundle: true,
      splitting: true,
      platform: 'node',
      format: 'esm',
      target: 'node26',
      external: NOT_BUNDLED,
      // The `main` of jsonc-parser requires files in a way that esbuild cannot follow.
      alias: { 'jsonc-parser': 'jsonc-parser/lib/esm/main.js' },
      // Packages in CommonJS call `require` for Node's own modules.
      banner: {
        js: "import { createRequire as requireOf } from 'node:module'; const require = requireOf(import.meta.url);",
      },
    }),
  )
  return path.join(target, 'main.js')
}

/** Unless `target` exists, fills a new folder and renames it to that, so that other processes only find a complete one. */
function makeOnce(target: string, fill: (folder: string) => unknown): void {
  if (existsSync(target)) return
  mkdirSync(path.dirname(target), { recursive: true })
  const scratch = mkdtempSync(`${target}-`)
  try {
    fill(scratch)
    renameSync(scratch, target)
  } catch (error) {
    // Another test process may have made it first.
    if (!existsSync(target)) throw error
  } finally {
    rmSync(scratch, { recursive: true, force: true })
  }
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
