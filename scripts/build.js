/**
 * Builds dist/. tsc checks the types and compiles the single modules, which stay in the checkout, for the planted bugs of
 * jepsen-lite and the tests of later releases. The package gets what esbuild makes for Node (bundle-node.js,
 * bundle-commonjs.js) and for browsers (bundle-browser.js), and the declarations that build-types.js selects.
 *
 * `prepare` runs this script, so `npm ci` leaves a checkout that runs, and `npm pack` packs a fresh build.
 *
 * A cluster may be running from dist/ meanwhile. So the new build replaces dist/ as a whole when it is finished, and if
 * the sources have not changed, dist/ is kept. The packed package does not need this script. It is plain JavaScript
 * because it runs before anything is compiled.
 */
import { spawnSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import {
  copyFileSync,
  existsSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { createRequire } from 'node:module'
import path from 'node:path'
import process from 'node:process'

const root = path.resolve(import.meta.dirname, '..')
const dist = path.join(root, 'dist')
/** The new build is written here. */
const staging = path.join(root, 'dist.new')
/** All declarations, of which the package needs only some. */
const declarations = path.join(staging, 'declarations')
const previous = path.join(root, 'dist.old')
/** This file holds the hash of the sources that dist/ was built from. */
const stamp = 'built-from'
const inputs = [
  'raft',
  'wire',
  'client',
  'node',
  'jepsen-lite',
  'dashboard',
  'scripts/build.js',
  'scripts/build-types.js',
  'scripts/bundle-browser.js',
  'scripts/bundle-commonjs.js',
  'scripts/bundle-node.js',
  'scripts/bundle-notices.js',
  'scripts/lua/generate.js',
  'scripts/reachable-files.js',
  'package.json',
  'package-lock.json',
  'tsconfig.json',
  'tsconfig.build.json',
]

const sources = hashOfInputs()
if (isBuiltFrom(sources)) {
  console.log('dist/ is up to date')
} else {
  requireBuildTools()
  // These need the tools, so a static import would fail before the check.
  const { buildTypes } = await import('./build-types.js')
  const { bundleDashboard, bundleSdk } = await import('./bundle-browser.js')
  const { bundleCommonJs } = await import('./bundle-commonjs.js')
  const { bundleForNode } = await import('./bundle-node.js')
  const { LUA_MODULE } = await import('./lua/generate.js')
  rmSync(staging, { recursive: true, force: true })
  compile()
  copyFileSync(path.join(root, LUA_MODULE), path.join(staging, LUA_MODULE))
  await bundleForNode(staging)
  await bundleCommonJs(path.join(staging, 'lib'), path.join(staging, 'cjs'))
  buildTypes(declarations, staging)
  rmSync(declarations, { recursive: true })
  await bundleSdk(staging)
  await bundleDashboard(path.join(staging, 'dashboard'))
  replaceDist()
}
linkCommand()

/** The tools are missing in a fresh checkout, and after `npm ci --omit=dev`. */
function requireBuildTools() {
  for (const name of ['esbuild', 'typescript-native', 'wasmoon-lua5.1']) {
    try {
      createRequire(import.meta.url).resolve(`${name}/package.json`)
    } catch {
      console.error(
        `meshmq cannot be built, because '${name}' is not installed: run 'npm ci --include=dev' in ${root} first`,
      )
      process.exit(1)
    }
  }
}

function hashOfInputs() {
  const hash = createHash('sha256')
  for (const input of inputs) {
    const from = path.join(root, input)
    if (!existsSync(from)) continue
    const isFile = statSync(from).isFile()
    const files = isFile ? [from] : readdirSync(from, { recursive: true }).map((file) => path.join(from, file))
    for (const file of files.sort()) {
      if (isFile || /\.(tsx?|css|svg|html)$/.test(file))
        hash.update(`${path.relative(root, file)}\0`).update(readFileSync(file))
    }
  }
  return hash.digest('hex')
}

function isBuiltFrom(hash) {
  const file = path.join(dist, stamp)
  return existsSync(file) && readFileSync(file, 'utf8') === hash
}

function replaceDist() {
  writeFileSync(path.join(staging, stamp), sources)
  rmSync(previous, { recursive: true, force: true })
  if (existsSync(dist)) renameSync(dist, previous)
  renameSync(staging, dist)
  rmSync(previous, { recursive: true, force: true })
}

/**
 * Links `npx meshmq` in the checkout to dist/. Without the link npx would install the checkout into its cache first,
 * and so build it again.
 */
function linkCommand() {
  const commands = path.join(root, 'node_modules/.bin')
  // On Windows npm creates shims instead of links.
  if (process.platform === 'win32' || !existsSync(commands)) return
  const link = path.join(commands, 'meshmq')
  rmSync(link, { force: true })
  symlinkSync('../../dist/bin/meshmq.js', link)
}

/**
 * Type errors fail the build, so that unchecked code is never shipped. The native compiler takes a fifth of the CPU time.
 * The JavaScript one (`typescript`) is kept for its API, which the tidy tests and the API reference use.
 */
function compile() {
  const tsc = path.join(
    path.dirname(createRequire(import.meta.url).resolve('typescript-native/package.json')),
    'bin/tsc',
  )
  const folders = ['--outDir', staging, '--declarationDir', declarations]
  const args = [tsc, '-p', path.join(root, 'tsconfig.build.json'), '--noEmitOnError', ...folders]
  const run = spawnSync(process.execPath, args, { cwd: root, stdio: 'inherit' })
  if (run.status !== 0) process.exit(run.status ?? 1)
}
