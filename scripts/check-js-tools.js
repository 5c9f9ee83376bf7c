/**
 * The part of check-packaging.js that uses the packages with other tools than Node and npm. The settings for pnpm and
 * Next.js come from the manual. The tools are installed here and are no devDependencies, which keeps `npm ci` fast.
 */
import { cpSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import path from 'node:path'
import { freePorts } from '../test/support/place.ts'
import { readBlocks, Terminal } from './manual.js'
import { expect, root, runCleanly, succeed } from './run.js'

/** The versions are fixed, so that a check only fails because of a change in this repository. */
const PROGRAMS = { bun: '1.5.0', deno: '2.9.10', pnpm: '12.31.0' }
const NEXT = { next: '16.5.3', react: '19.3.1', 'react-dom': '19.3.1' }
const TRACER = { '@vercel/nft': '1.11.36' }
const MANUAL = 'docs/reference/javascript-tools.md'
const fixtures = path.join(root, 'test/packaging')
const env = { DENO_NO_UPDATE_CHECK: '1', DO_NOT_TRACK: '1', NEXT_TELEMETRY_DISABLED: '1' }
const inFolder = (cwd) => ({ cwd, env, timeoutMs: 600_000 })

/** `project` has meshmq installed. `tarballs` returns those of meshmq and of meshmq-client, once they are packed. */
export function toolChecks({ scratch, project, tarballs }) {
  const programs = path.join(scratch, 'programs')
  const nest = path.join(scratch, 'nest js')
  const installPrograms = once(() => {
    const allowScripts = Object.fromEntries(Object.keys(PROGRAMS).map((name) => [name, true]))
    writeFiles(programs, { 'package.json': JSON.stringify({ dependencies: PROGRAMS, allowScripts }) })
    return npmInstall(programs)
  })
  const installNest = once(() => {
    cpSync(path.join(project, 'node_modules/meshmq/examples/nestjs'), nest, { recursive: true })
    return npmInstall(nest, ...tarballs(), '@opentelemetry/api@1')
  })
  const program = (name) => installPrograms().then(() => path.join(programs, 'node_modules/.bin', name))
  const inNest = (check) => () => installNest().then(() => check(nest))
  return [
    ['Bun: the SDK, an embedded node and TestMesh', async () => runPrograms(project, await program('bun'))],
    [
      'Deno: the SDK, an embedded node and TestMesh',
      async () => runPrograms(project, await program('deno'), 'run', '--allow-all'),
    ],
    ["Jest: the NestJS example's tests", inNest((cwd) => succeed('npm', ['test'], inFolder(cwd)))],
    ['Jest: all entry points without settings, and values of both realms', inNest(jestSandbox)],
    ['TypeScript 5.9: CommonJS with node16, nodenext and commonjs', inNest(typeScript)],
    ['NestJS: the example runs against a cluster', inNest(runNest)],
    [
      "pnpm: install with the manual's setting",
      async () => pnpm(path.join(scratch, 'pnpm'), await program('pnpm'), tarballs()),
    ],
    ["a node's thread: a deployment of only the files that Vercel's tracer finds", () => traced(scratch, project)],
    [
      "Next.js: the SDK without settings, and a node with the manual's",
      () => next(path.join(scratch, 'next'), tarballs()[0]),
    ],
  ]
}

async function runPrograms(cwd, runtime, ...args) {
  for (const file of ['use.mjs', 'use.cjs', 'service.mjs']) await runCleanly(runtime, [...args, file], { cwd, env })
}

async function jestSandbox(cwd) {
  cpSync(path.join(fixtures, 'sandbox.spec.js'), path.join(cwd, 'plain/sandbox.spec.js'))
  await succeed('npx', ['--no-install', 'jest', '--config', '{}', '--rootDir', 'plain'], inFolder(cwd))
}

async function typeScript(cwd) {
  const files = ['use.ts', 'embed.ts', 'mesh.ts']
  const read = (file) => readFileSync(path.join(fixtures, file), 'utf8')
  const sources = {
    ...Object.fromEntries(files.map((file) => [file, read(file)])),
    'client.ts': read('use.ts').replaceAll("from 'meshmq'", "from 'meshmq-client'"),
    'tracing.ts': "export * from 'meshmq/opentelemetry'\nexport * as client from 'meshmq-client/opentelemetry'",
  }
  writeFiles(cwd, sources)
  const tsc = ['--no-install', 'tsc', '--noEmit', '--strict', '--target', 'es2022', '--types', 'node']
  // The first run also checks the declarations themselves.
  for (const flags of [['node16'], ['nodenext', '--skipLibCheck'], ['commonjs', '--skipLibCheck']]) {
    await succeed('npx', [...tsc, '--module', ...flags, ...Object.keys(sources)], inFolder(cwd))
  }
}

async function runNest(cwd) {
  await succeed('npx', ['--no-install', 'tsc'], inFolder(cwd))
  const [port] = await freePorts(1)
  const cluster = new Terminal(`exec node_modules/.bin/meshmq dev --nodes 1 --port ${port}`, { cwd })
  let worker
  try {
    await cluster.waitFor('ready')
    worker = new Terminal('exec node dist/main.js', { cwd, env: { MESHMQ_SERVERS: `ws://127.0.0.1:${port}` } })
    await worker.waitFor('mail to jo@example.com')
  } finally {
    await worker?.stop()
    await cluster.stop()
  }
}

async function pnpm(cwd, program, tarballs) {
  cpSync(fixtures, cwd, { recursive: true })
  writeFiles(cwd, { 'package.json': '{ "private": true }', 'pnpm-workspace.yaml': settingOf('pnpm') })
  await succeed(program, ['add', '--store-dir', path.join(cwd, 'store'), ...tarballs], inFolder(cwd))
  await runPrograms(cwd, process.execPath)
  await succeed(program, ['exec', 'meshmq', '--version'], inFolder(cwd))
}

async function traced(scratch, project) {
  const tracer = path.join(scratch, 'tracer')
  writeFiles(tracer, { 'package.json': JSON.stringify({ dependencies: TRACER }) })
  await npmInstall(tracer)
  const { nodeFileTrace } = createRequire(path.join(tracer, 'package.json'))('@vercel/nft')
  for (const program of ['service.mjs', 'use.cjs']) {
    const cwd = path.join(scratch, `traced ${program}`)
    const { fileList } = await nodeFileTrace([path.join(project, program)], { base: project })
    for (const file of fileList) cpSync(path.join(project, file), path.join(cwd, file))
    await runCleanly(process.execPath, [program], { cwd })
  }
}

/** `next build` runs static routes, and stores their responses. */
async function next(cwd, tarball) {
  const route = (imports, code) =>
    `${imports}\nexport const dynamic = 'force-static'\nexport async function GET() { ${code} }`
  const build = async (name, expected) => {
    await succeed('npx', ['--no-install', 'next', 'build'], inFolder(cwd))
    const response = readFileSync(path.join(cwd, `.next/server/app/${name}.body`), 'utf8')
    expect(response === expected, `the route ${name} responds with '${response}'`)
  }
  writeFiles(cwd, {
    'package.json': JSON.stringify({ private: true, dependencies: NEXT }),
    'app/sdk/route.js': route(
      "import { connect } from 'meshmq'",
      'return new Response(await connect({ servers: [] }).catch(({ code }) => code))',
    ),
  })
  await npmInstall(cwd, tarball)
  await build('sdk', 'Validation')
  writeFiles(cwd, {
    'next.config.mjs': settingOf('Next.js'),
    'app/node/route.js': route(
      "import { connect } from 'meshmq'\nimport { startNode } from 'meshmq/node'",
      `const node = await startNode({ id: 'n1', listen: '127.0.0.1:0', dataDir: 'data', cluster: { n1: 'ws://127.0.0.1:0' } })
      await node.ready()
      const client = await connect(node.url)
      await client.respond('echo', ({ body }) => body)
      const { body } = await client.request('echo', 'hello')
      await client.close()
      await node.stop()
      return new Response(body)`,
    ),
  })
  await build('node', 'hello')
}

function settingOf(tool) {
  return readBlocks(MANUAL).find(({ heading }) => heading === tool).text
}

function npmInstall(cwd, ...packages) {
  return succeed('npm', ['install', '--no-audit', '--no-fund', '--prefer-offline', ...packages], inFolder(cwd))
}

function writeFiles(folder, texts) {
  for (const [name, text] of Object.entries(texts)) {
    mkdirSync(path.dirname(path.join(folder, name)), { recursive: true })
    writeFileSync(path.join(folder, name), text)
  }
}

function once(make) {
  let made
  return () => (made ??= make())
}
