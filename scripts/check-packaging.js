/**
 * Installs the packed tarball into an empty project, and uses it from ESM, CommonJS, TypeScript, a shell and a browser
 * bundle (the files of test/packaging/). Then publint and attw check the tarball. The process tests share this tarball.
 * A second project gets `meshmq-client`, and runs the README's program with it. check-js-tools.js has the checks with
 * other runtimes, package managers and frameworks. Arguments select those whose names contain one of them.
 *
 * The projects have only what a user would have. They never use the checkout's own dist/ or node_modules.
 */
import {
  cpSync,
  existsSync,
  lstatSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs'
import os from 'node:os'
import path from 'node:path'
import { pathToFileURL } from 'node:url'
import vm from 'node:vm'
import { build } from 'esbuild'
import ts from 'typescript'
import { packedTarball } from '../test/proof/packed.ts'
import { freePorts, realDiskFolder } from '../test/support/place.ts'
import { checkAnchors, checkLinks } from '../test/tidy/documents.ts'
import { toolChecks } from './check-js-tools.js'
import { CONTRACTS_BYTES_MAX, PAGE_BYTES_MAX, pageSizes } from './page-size.ts'
import { checkReadmeProgram } from './readme.js'
import { expect, root, run, runChecks, runCleanly, succeed } from './run.js'

const scratch = mkdtempSync(path.join(os.tmpdir(), 'meshmq-packaging-'))
const project = path.join(scratch, 'project')
const installed = path.join(project, 'node_modules/meshmq')
const service = path.join(scratch, 'service')
const installedClient = path.join(service, 'node_modules/meshmq-client')
const tool = (name) => path.join(root, 'node_modules/.bin', name)
const { version } = JSON.parse(readFileSync(path.join(root, 'package.json'), 'utf8'))
/** The disk space of the project's node_modules on Linux, in blocks of 4 KiB. */
const INSTALLED_MIB_MAX = 42
let tarball
let clientTarball

cpSync(path.join(root, 'test/packaging'), project, { recursive: true })
writeFileSync(path.join(project, 'package.json'), '{ "name": "consumer", "private": true, "type": "module" }\n')

try {
  const installs = [
    ['npm pack, npm install of the tarball into an empty project', packAndInstall],
    ['meshmq-client: npm install gets the SDK and its two dependencies', installClient],
  ]
  const checks = [
    ['the tarball holds what users need and nothing else', contents],
    [`the installed package takes at most ${INSTALLED_MIB_MAX} MiB`, size],
    ['no page has a dead link', () => checkPages(installed)],
    ['ESM: import, start a node, publish, receive', () => runInProject('use.mjs')],
    ['CommonJS: require without a warning, start a node, publish, receive', () => runInProject('use.cjs')],
    [
      'CommonJS: the same without require of ES modules',
      () => runInProject('--no-experimental-require-module', 'use.cjs'),
    ],
    ["a node's thread: a preload that opens a port runs only once", preload],
    ["a node's thread: a service that esbuild has bundled, as ESM and as CommonJS", bundledService],
    ['source maps: stack traces name the sources', sourceMaps],
    ['TypeScript: strict, nodenext, all entry points', () => typeScript('tsconfig.nodenext.json')],
    ['TypeScript: strict, bundler, a browser without Node types', () => typeScript('tsconfig.browser.json')],
    ['TypeScript: module commonjs, as up to 5.9 by default', () => typeScript('tsconfig.commonjs.json')],
    ['the command: npx meshmq --version', command],
    ['the command: meshmq migrate, without ioredis', () => runInProject('migrate.mjs')],
    ['the command: meshmq chaos, with a workload, embedded nodes and an application', chaos],
    ['npm install from the git URL builds the package', installFromGit],
    ['a browser bundle: no Node in it, no eval, the same exports', browser],
    ['a browser bundle: a page loads only what it uses', () => smallPage('meshmq', project)],
    ['publint --strict', () => succeed(tool('publint'), [tarball, '--strict'])],
    ['attw', () => succeed(tool('attw'), [tarball, '--no-emoji'], { timeoutMs: 600_000 })],
    ['meshmq-client: its README has no dead links', () => checkPages(installedClient)],
    ['meshmq-client: a page loads only what it uses', () => smallPage('meshmq-client', service)],
    ["meshmq-client: the README's program", runWithClient],
    ['meshmq-client: TypeScript, strict, without Node types', checkClientTypes],
    ['meshmq-client: its types mix with those of meshmq', checkMixedTypes],
    ...toolChecks({ scratch, project, tarballs: () => [tarball, clientTarball] }),
  ]
  const wanted = process.argv.length > 2 ? process.argv.slice(2) : ['']
  await runChecks([...installs, ...checks.filter(([name]) => wanted.some((each) => name.includes(each)))])
} finally {
  rmSync(scratch, { recursive: true, force: true })
}

async function packAndInstall() {
  tarball = await packedTarball()
  await succeed('npm', ['install', '--no-audit', '--no-fund', tarball], { cwd: project })
  expect(!existsSync(path.join(project, 'node_modules/typescript')), 'a development dependency was installed')
}

/** This installs the last commit, without the changes in the working tree. */
async function installFromGit() {
  const cwd = path.join(scratch, 'from-git')
  cpSync(path.join(root, 'test/packaging'), cwd, { recursive: true })
  writeFileSync(path.join(cwd, 'package.json'), '{ "private": true, "type": "module" }\n')
  const url = `git+${pathToFileURL(root)}`
  await succeed('npm', ['install', '--no-audit', '--no-fund', url], { cwd, timeoutMs: 900_000 })
  await runCleanly(process.execPath, ['use.mjs'], { cwd })
}

/** The tarball must hold bundles, declarations, the manual and the files that it cites, and nothing for maintainers. */
async function contents() {
  const files = readdirSync(installed, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map((entry) => path.relative(installed, path.join(entry.parentPath, entry.name)))
  const compiled = ['dist/client/browser.js', 'dist/bin/meshmq.js', 'dist/dashboard/index.html']
  const cited = [
    'monitoring/alerts.yml',
    'monitoring/grafana-dashboard.json',
    'deploy/meshmq.service',
    'deploy/helm/meshmq/Chart.yaml',
  ]
  for (const needed of ['LICENSE', 'README.md', 'CHANGELOG.md', ...compiled, ...cited]) {
    expect(files.includes(needed), `${needed} is missing`)
  }
  const expected = [
    /^dist\/((bin|lib)\/.*\.js(\.map)?|cjs\/.*\.cjs|dashboard\/.*\.(js|html|css|svg))$/,
    /^dist\/(browser\/(client|wire)\/.*\.js|client\/browser\.js|.*\.d\.ts|types\/package\.json)$/,
    /^deploy\/(Dockerfile.*|.*\.(yaml|json|tpl|cfg|service|timer))$/,
    /^monitoring\/.*\.(yml|json)$/,
    /^(docs|bench|jepsen-lite)\/(?!internals\/).*\.(md|png|svg)$/,
    /^docs\/(reference\/definitions\.schema|openapi)\.json$/,
    /^examples\/(README\.md|.*\.ts|(chaos|shop)\/.*\.(js|html)|outbox\/(README\.md|schema\.sql)|nestjs\/(package\.json|tsconfig\.json|README\.md))$/,
    /^((README|CHANGELOG|SECURITY)\.md|LICENSE|package\.json)$/,
  ]
  const unexpected = files.filter((file) => !expected.some((pattern) => pattern.test(file)))
  expect(unexpected.length === 0, `files that users do not need: ${unexpected.join(', ')}`)
}

function size() {
  const entries = readdirSync(path.join(project, 'node_modules'), { recursive: true, withFileTypes: true })
  const blocksOf = (entry) => Math.ceil(lstatSync(path.join(entry.parentPath, entry.name)).size / 4096)
  const mib = entries.reduce((blocks, entry) => blocks + blocksOf(entry), 0) / 256
  expect(mib <= INSTALLED_MIB_MAX, `it takes ${mib.toFixed(1)} MiB`)
}

/** A second run of the preload would find its port in use. */
async function preload() {
  const [port] = await freePorts(1)
  const listen = `require('node:net').createServer().listen(${port}, '127.0.0.1').unref()`
  writeFileSync(path.join(project, 'preload.cjs'), listen)
  await runInProject('--require', './preload.cjs', 'service.mjs')
  const env = { NODE_OPTIONS: '--import ./preload.cjs --max-old-space-size=512 --dns-result-order=ipv4first' }
  await runCleanly(process.execPath, ['service.mjs'], { cwd: project, env })
}

/** The bundles contain the host's side of meshmq. The thread's side comes from the installed package. */
async function bundledService() {
  // As usual for ES modules, `ws` needs a `require` for Node's own modules.
  const js = "import { createRequire as requireOf } from 'node:module'; const require = requireOf(import.meta.url);"
  for (const [outfile, options] of [
    ['out/service.mjs', { format: 'esm', banner: { js } }],
    ['out/service.cjs', { format: 'cjs' }],
  ]) {
    const common = { absWorkingDir: project, entryPoints: ['service.mjs'], bundle: true, platform: 'node' }
    await build({
      ...common,
      external: ['@node-rs/crc32', 'level'],
      outfile,
      minify: true,
      logLevel: 'silent',
      ...options,
    })
    await runInProject(outfile)
  }
}

async function sourceMaps() {
  const program = (call) => `${call}.catch(({ stack }) => console.log(stack))`
  for (const [cwd, call, source] of [
    [project, "require('meshmq').connect({ servers: [] })", /meshmq.client.connect\.ts:\d+/],
    [project, "require('meshmq/node').startNode({})", /meshmq.node.config.config\.ts:\d+/],
    [service, "require('meshmq-client').connect({ servers: [] })", /meshmq-client.client.connect\.ts:\d+/],
  ]) {
    const { stdout } = await succeed(process.execPath, ['--enable-source-maps', '--eval', program(call)], { cwd })
    expect(source.test(stdout), `${call} has this stack trace:\n${stdout}`)
  }
}

/** Every relative link of the package's pages must lead to a file and a heading within the installed package. */
function checkPages(packageFolder) {
  const isPage = (file) => file.endsWith('.md') && !file.startsWith('node_modules')
  const pages = readdirSync(packageFolder, { recursive: true }).filter(isPage)
  expect(pages.includes('README.md'), 'the pages were not found')
  const exists = (file) => existsSync(path.join(packageFolder, file))
  const read = (file) => (exists(file) ? readFileSync(path.join(packageFolder, file), 'utf8') : undefined)
  const problems = pages.flatMap((page) => {
    const folder = path.dirname(page)
    const deadFiles = checkLinks(read(page), folder, exists)
    const deadAnchors = checkAnchors(read(page), (target) =>
      isPage(target) ? read(path.join(folder, target)) : undefined,
    )
    return [...deadFiles, ...deadAnchors].map((problem) => `${page}: ${problem}`)
  })
  expect(problems.length === 0, problems.join('\n'))
}

function runInProject(...args) {
  return runCleanly(process.execPath, args, { cwd: project })
}

/**
 * Checks the types of a project with the JavaScript compiler, since the native one lacks the legacy settings. All projects
 * are checked in this process, so the compiler is loaded and optimized once. Its own `lib` files need no check.
 */
function typeScript(config, folder = project) {
  const overrides = { typeRoots: [path.join(root, 'node_modules/@types')], skipDefaultLibCheck: true }
  const format = (diagnostics) => ts.formatDiagnostics(diagnostics, ts.createCompilerHost({}))
  const host = { ...ts.sys, onUnRecoverableConfigFileDiagnostic: (problem) => expect(false, format([problem])) }
  const { fileNames, options, errors } = ts.getParsedCommandLineOfConfigFile(path.join(folder, config), overrides, host)
  const problems = [...errors, ...ts.getPreEmitDiagnostics(ts.createProgram(fileNames, options))]
  expect(problems.length === 0, format(problems))
}

async function command() {
  const { stdout } = await succeed('npx', ['--no-install', 'meshmq', '--version'], { cwd: project })
  expect(stdout.trim() === version, `it prints '${stdout.trim()}', not ${version}`)
  const { code, stderr } = await run('npx', ['--no-install', 'meshmq', 'no-such-command'], { cwd: project })
  expect(code !== 0 && stderr !== '', 'an unknown command is not rejected')
}

/** These runs load every file that `chaos` finds by its path. They are too short for a verdict on a slow machine. */
async function chaos() {
  const common = ['--no-install', 'meshmq', 'chaos', '--seconds', '3', '--seed', '1', '--nodes', '1', '--nemesis']
  for (const [args, expected] of [
    [['lost-writes'], /drain: \d+ succeeded/],
    [['none', '--embedded'], /drain: \d+ succeeded/],
    [['none', '--run', 'node --version', '--check', 'node --version'], /your check has passed/],
  ]) {
    const { code, stdout, stderr } = await run('npx', [...common, ...args], { cwd: project })
    expect(code !== 1 && expected.test(stdout), `${args.join(' ')} ends with ${code}:\n${stdout}${stderr}`)
  }
}

function bundlePage(options) {
  const forPages = { bundle: true, platform: 'browser', format: 'iife', metafile: true, write: false }
  return build({ absWorkingDir: project, logLevel: 'silent', ...forPages, ...options })
}

async function smallPage(name, folder) {
  const { page, contracts } = await pageSizes(name, folder)
  expect(page.bytes <= PAGE_BYTES_MAX, `a page loads ${page.bytes} bytes at first`)
  expect(contracts.bytes <= CONTRACTS_BYTES_MAX, `a file of contracts takes ${contracts.bytes} bytes`)
}

/**
 * Bundles a page for browsers and runs it in a VM context that has only a browser's globals and cannot compile strings, as
 * under a content security policy.
 */
async function browser() {
  const { metafile, outputFiles } = await bundlePage({ entryPoints: ['page.js'] })
  const others = Object.keys(metafile.inputs).filter((file) => !file.startsWith('node_modules/meshmq/dist/browser/'))
  expect(others.join() === 'page.js', `the bundle contains ${others.join(', ')}`)
  expect(!/\bnew Function\b|\beval\(/.test(outputFiles[0].text), 'the bundle compiles code from strings')
  const globals = { TextEncoder, TextDecoder, AbortController, AbortSignal, Event, EventTarget, URL, DOMException }
  const timers = { setTimeout, clearTimeout, setInterval, clearInterval, queueMicrotask, performance }
  const page = { ...globals, ...timers, console, crypto, WebSocket: class {}, found: undefined }
  vm.runInContext(outputFiles[0].text, vm.createContext(page, { codeGeneration: { strings: false, wasm: false } }))
  const names = Object.keys(await import(path.join(installed, 'dist/lib/index.js'))).sort()
  expect(names.join() === page.found?.join(), `exports differ: ${names} for Node, ${page.found} for browsers`)
}

async function installClient() {
  const pack = ['scripts/pack-client.js', '--from', installed, '--to', scratch]
  clientTarball = (await succeed(process.execPath, pack)).stdout.trim()
  await succeed(tool('publint'), [clientTarball, '--strict'])
  mkdirSync(service)
  cpSync(path.join(root, 'test/packaging'), service, { recursive: true })
  writeFileSync(path.join(service, 'package.json'), '{ "name": "service", "private": true, "type": "module" }\n')
  // Without optional packages, since msgpackr has a native one.
  const flags = ['--no-audit', '--no-fund', '--prefer-offline', '--omit=optional']
  await succeed('npm', ['install', ...flags, clientTarball], { cwd: service })
  const isPackage = (name) => existsSync(path.join(service, 'node_modules', name, 'package.json'))
  const packages = readdirSync(path.join(service, 'node_modules')).filter(isPackage).sort().join()
  expect(packages === 'meshmq-client,msgpackr,ws', `it installs ${packages}`)
}

/** The node comes from the other project. */
async function runWithClient() {
  const { startNode } = await import(path.join(installed, 'dist/lib/node.js'))
  const listen = `127.0.0.1:${(await freePorts(1))[0]}`
  const dataDir = realDiskFolder()
  const node = await startNode({ id: 'n1', listen, cluster: { n1: `ws://${listen}` }, dataDir, logger: false })
  try {
    await node.ready()
    await checkReadmeProgram(path.join(service, 'program.mjs'), 'meshmq-client', { MESHMQ_SERVERS: `ws://${listen}` })
  } finally {
    await node.stop()
    rmSync(dataDir, { recursive: true, force: true })
  }
}

function checkMixedTypes() {
  const client = 'node_modules/meshmq-client'
  cpSync(path.join(service, client), path.join(project, client), { recursive: true })
  const declarations = readFileSync(path.join(installed, 'dist/types/client/public-api.d.ts'), 'utf8')
  const names = [...declarations.matchAll(/^export (?:type )?\{(.*?)\}/gm)].flatMap(
    ([, list]) => list.match(/\b[A-Z]\w+/g) ?? [],
  )
  expect(names.includes('Client'), 'the exported types were not found')
  // These need a type argument.
  const types = names.map((name) =>
    ['BodyFor', 'CheckedFlowJob', 'ErrorSchemas', 'Exactly', 'ProblemList', 'SchemaResult'].includes(name)
      ? `${name}<string>`
      : name,
  )
  const lines = [
    "import type * as full from 'meshmq'",
    "import type * as client from 'meshmq-client'",
    "import type { TestMesh } from 'meshmq/testing'",
    'export const connect = (mesh: TestMesh): Promise<client.Client> => mesh.connect()',
    ...types.map((type, i) => `export const mix${i} = (value: full.${type}): client.${type} => value`),
  ]
  writeFileSync(path.join(project, 'mixed.ts'), lines.join('\n'))
  const config = { extends: './tsconfig.nodenext.json', files: ['mixed.ts'], include: [] }
  writeFileSync(path.join(project, 'tsconfig.mixed.json'), JSON.stringify(config))
  typeScript('tsconfig.mixed.json')
}

function checkClientTypes() {
  const file = path.join(service, 'use.ts')
  writeFileSync(file, readFileSync(file, 'utf8').replaceAll("from 'meshmq'", "from 'meshmq-client'"))
  typeScript('tsconfig.browser.json', service)
}
