/**
 * Builds dist/: tsc compiles raft, wire, client, node and jepsen-lite to JavaScript and declarations. Then esbuild
 * bundles the entry points (bundle-library.js, bundle-commonjs.js), the command line (bundle-command.js), the dashboard
 * (bundle-dashboard.js), and the SDK for browsers. build-types.js selects the declarations. The single modules remain for
 * jepsen-lite, and for the tests of later releases.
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
  chmodSync,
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
import { addNotices } from './bundle-notices.js'

const root = path.resolve(import.meta.dirname, '..')
const dist = path.join(root, 'dist')
/** The new build is written here. */
const staging = path.join(root, 'dist.new')
/** All declarations, of which the package needs only some. */
const declarations = path.join(staging, 'declarations')
const previous = path.join(root, 'dist.old')
const command = 'bin/meshmq.js'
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
  'scripts/bundle-command.js',
  'scripts/bundle-commonjs.js',
  'scripts/bundle-dashboard.js',
  'scripts/bundle-library.js',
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
  const { bundleCommand } = await import('./bundle-command.js')
  const { bundleCommonJs } = await import('./bundle-commonjs.js')
  const { bundleDashboard } = await import('./bundle-dashboard.js')
  const { bundleLibrary } = await import('./bundle-library.js')
  const { LUA_MODULE } = await import('./lua/generate.js')
  rmSync(staging, { recursive: true, force: true })
  compile()
  copyFileSync(path.join(root, LUA_MODULE), path.join(staging, LUA_MODULE))
  // npm links `bin` files as they are.
  chmodSync(await bundleCommand(path.join(staging, path.dirname(command))), 0o755)
  await bundleLibrary(path.join(staging, 'lib'))
  await bundleCommonJs(path.join(staging, 'lib'), path.join(staging, 'cjs'))
  buildTypes(declarations, staging)
  rmSync(declarations, { recursive: true })
  await bundleForBrowsers(path.join(staging, 'client/browser.js'))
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
  symlinkSync(path.join('../../dist', command), link)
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

/**
 * Makes one file without Node built-ins and without `eval`, which a page's content security policy may forbid. The
 * normal build of msgpackr compiles decoders with `new Function`, so the alias selects another one.
 */
async function bundleForBrowsers(outfile) {
  const esbuild = await import('esbuild')
  const { metafile, outputFiles } = await esbuild.build({
    absWorkingDir: root,
    entryPoints: ['client/browser.ts'],
    outfile,
    bundle: true,
    platform: 'browser',
    format: 'esm',
    target: 'es2022',
    alias: { msgpackr: 'msgpackr/index-no-eval' },
    legalComments: 'inline',
    metafile: true,
    write: false,
    logLevel: 'warning',
  })
  // With platform "browser" an import of a built-in is an error, unless a package's `browser` field replaces it with
  // nothing.
  const blanked = Object.keys(metafile.inputs).filter((input) => input.startsWith('(disabled):'))
  if (blanked.length > 0) throw new Error(`the browser bundle imports Node built-ins: ${blanked.join(', ')}`)
  const code = outputFiles[0].text
  if (/\bnew Function\b|\beval\(/.test(code)) throw new Error('the browser bundle compiles code from strings')
  writeFileSync(outfile, code)
  addNotices(outfile, metafile)
  console.log(`dist/client/browser.js  ${(statSync(outfile).size / 1024).toFixed(1)} KiB, self-contained`)
}
