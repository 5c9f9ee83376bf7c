/** A program that esbuild has bundled for Node as the manual says, and that runs without node_modules. */
import { execFile } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { promisify } from 'node:util'
import { build } from 'esbuild'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { LoopbackMesh } from '../integration/mesh.ts'

const root = path.resolve(import.meta.dirname, '../..')
const manual = readFileSync(path.join(root, 'docs/reference/client.md'), 'utf8')
const banner = /--banner:js="(.*)"/.exec(manual)![1]!

const program = `
  import { connect } from './client/index.ts'
  connect(process.argv[2]).then(async (client) => {
    const queue = client.queue(process.argv[3])
    await queue.declare()
    await queue.send({ text: 'Grüße' })
    const [message] = await queue.receive()
    console.log(message.body.text)
    await client.close()
  })`

let mesh: LoopbackMesh
let folder: string

beforeAll(async () => {
  folder = mkdtempSync(path.join(tmpdir(), 'meshmq-bundle-'))
  mesh = await LoopbackMesh.start({}, 1)
})

afterAll(async () => {
  rmSync(folder, { recursive: true })
  await mesh.close()
})

it.each([
  ['esm', 'app.mjs', banner],
  ['cjs', 'app.cjs', ''],
] as const)('a bundle in the format %s sends and receives', async (format, name, js) => {
  const outfile = path.join(folder, name)
  const stdin = { contents: program, resolveDir: root }
  await build({ stdin, bundle: true, platform: 'node', format, outfile, banner: { js }, logLevel: 'error' })
  const output = await promisify(execFile)(process.execPath, [outfile, mesh.url('n1'), format])
  expect(output).toEqual({ stdout: 'Grüße\n', stderr: '' })
})
