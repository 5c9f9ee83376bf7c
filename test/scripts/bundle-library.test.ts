/** The bundled entry points must behave like the modules that they are made of. */
import { execFile } from 'node:child_process'
import { cpSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { promisify } from 'node:util'
import { build } from 'esbuild'
import { afterAll, beforeAll, expect, it } from 'vitest'
import * as sdk from '../../client/index.ts'
import { bundleCommonJs } from '../../scripts/bundle-commonjs.js'
import { bundleForNode } from '../../scripts/bundle-node.js'
import { freePorts } from '../support/place.ts'

let folder: string
beforeAll(async () => {
  const data = path.resolve(import.meta.dirname, '../../data')
  mkdirSync(data, { recursive: true })
  folder = mkdtempSync(path.join(data, 'test-library-'))
  writeFileSync(path.join(folder, 'package.json'), '{ "name": "service" }')
  const installed = path.join(folder, 'node_modules/meshmq')
  for (const file of ['package.json', 'LICENSE']) cpSync(path.join(data, '..', file), path.join(installed, file))
  await bundleForNode(path.join(installed, 'dist'))
  await bundleCommonJs(path.join(installed, 'dist/lib'), path.join(installed, 'dist/cjs'))
})
afterAll(() => rmSync(folder, { recursive: true }))

async function outputOf(...args: string[]) {
  const { stdout, stderr } = await promisify(execFile)(process.execPath, args, { cwd: folder })
  expect(stderr).toBe('')
  return JSON.parse(stdout)
}

it.each([
  ['ES modules', 'await import', []],
  ['CommonJS', 'require', ['--no-experimental-require-module']],
])('the entry points as %s share their classes, keep their names, and run every adapter', async (_, load, flags) => {
  const [listen, amqp, kafka, redis, sqs] = (await freePorts(5)).map((port) => `127.0.0.1:${port}`)
  const adapters = { amqp: { listen: amqp }, kafka: { listen: kafka }, redis: { listen: redis }, sqs: { listen: sqs } }
  const options = { id: 'n1', listen, cluster: { n1: `ws://${listen}` }, dataDir: load, logger: false, ...adapters }
  const program = `
    import { createRequire } from 'node:module'
    import { Redis } from 'ioredis'
    const require = createRequire(import.meta.url)
    const sdk = ${load}('meshmq')
    const { startNode } = ${load}('meshmq/node')
    ${load}('meshmq/opentelemetry')
    const { TestMesh } = ${load}('meshmq/testing')
    const node = await startNode(${JSON.stringify(options)})
    await node.ready()
    const mesh = await TestMesh.start()
    const clients = [await sdk.connect(node.url), await node.connect(), await mesh.connect()]
    const errors = await Promise.all([startNode({}), mesh.advance(-1)].map((call) => call.catch((error) => error)))
    const classes = new Set([sdk.MeshError, ...[...errors, ...clients, mesh].map((each) => each.constructor)])
    const redis = new Redis('redis://${redis}')
    console.log(JSON.stringify({
      classes: [...classes].map(({ name }) => name),
      names: Object.values(sdk).map(({ name }) => name ?? null),
      script: await redis.eval('return 6 * 7', 0),
      metrics: (await fetch('http://${listen}/metrics')).status,
    }))
    await Promise.all([redis.quit(), clients[0].close(), clients[1].close(), mesh.close()])
    await node.stop()`
  expect(await outputOf(...flags, '--input-type=module', '--eval', program)).toEqual({
    classes: ['MeshError', 'Client', 'TestMesh'],
    names: Object.values(sdk).map((value) => (value as { name?: string }).name ?? null),
    script: 42,
    metrics: 200,
  })
})

it("a user's bundle of the SDK runs as CommonJS, and has nothing of the node", async () => {
  const contents = `import { connect } from 'meshmq'
    connect({ servers: [] }).catch(({ code }) => console.log(JSON.stringify(code)))`
  const outfile = path.join(folder, 'app.cjs')
  const stdin = { contents, resolveDir: folder }
  const { warnings, metafile } = await build({ stdin, outfile, bundle: true, platform: 'node', metafile: true })
  expect(warnings).toEqual([])
  expect(Object.keys(metafile.inputs).filter((file) => /level|crc32/.test(file))).toEqual([])
  expect(await outputOf(outfile)).toBe('Validation')
})

it("Node's require gives the same classes as import", async () => {
  const program = `Promise.all(['meshmq', 'meshmq/node', 'meshmq/testing', 'meshmq/opentelemetry'].map(async (name) =>
    Object.entries(await import(name)).every(([key, value]) => require(name)[key] === value),
  )).then((same) => console.log(JSON.stringify(same)))`
  expect(await outputOf('--eval', program)).toEqual([true, true, true, true])
})
