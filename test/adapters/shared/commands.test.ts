/** The flags that `meshmq start` and `meshmq dev` get for an entry in the list, shown with the line adapter. */
import { rmSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { pathToFileURL } from 'node:url'
import { build } from 'esbuild'
import { afterEach, beforeAll, beforeEach, expect, it } from 'vitest'
import { CliProcess, program } from '../../cli/run-cli.ts'
import { freePortRow, realDiskFolder } from '../../support/place.ts'
import { LineClient } from './line-client.ts'
import { lineProgram } from './line-program.ts'

let folder: string
/** The first of four free ports. */
let port: number
/** The line adapter's default port. */
let defaultPort: number
let running: CliProcess | undefined

/** In the folder of the bundled command line, which finds the packages and is removed after the run. */
const bundle = path.join(path.dirname(program), 'line/line-program.js')

// A process that loads the sources needs several seconds of CPU time to start.
beforeAll(async () => {
  await build({
    entryPoints: [path.join(import.meta.dirname, 'line-program.ts')],
    outdir: path.dirname(bundle),
    bundle: true,
    splitting: true,
    packages: 'external',
    platform: 'node',
    format: 'esm',
  })
})

beforeEach(async () => {
  folder = realDiskFolder()
  port = await freePortRow(4)
  defaultPort = port + 3
})

afterEach(async () => {
  running?.child.kill('SIGTERM')
  await running?.ended()
  running = undefined
  rmSync(folder, { recursive: true, force: true })
})

/** `dev` starts its nodes from its own main file, so the program needs one. */
function run(...args: readonly string[]): CliProcess {
  const main = path.join(folder, 'main.mjs')
  const source = JSON.stringify(pathToFileURL(bundle))
  writeFileSync(main, `import { lineProgram } from ${source}\nawait lineProgram(${defaultPort}).parseAsync()\n`)
  running = new CliProcess(args, {}, main)
  return running
}

const devArguments = (nodes: number) => ['dev', '--nodes', `${nodes}`, '--port', `${port}`, '--data', folder]

async function startMessage(nodes: number, ...flags: readonly string[]): Promise<string> {
  const dev = run(...devArguments(nodes), ...flags)
  await dev.printed(/Ctrl-C stops it\./)
  return dev.stdout
}

it("start takes the address from --line, and the adapter's other fields from the config file", async () => {
  const file = path.join(folder, 'n1.json')
  const required = { id: 'n1', listen: `127.0.0.1:${port}`, cluster: { n1: `ws://127.0.0.1:${port}` } }
  const line = { listen: `127.0.0.1:${port + 1}`, banner: 'from the file' }
  writeFileSync(file, JSON.stringify({ ...required, dataDir: path.join(folder, 'n1'), line }))
  await run('start', '--config', file, '--line', `127.0.0.1:${port + 2}`).printed(/the node listens for Line/)
  expect(await new LineClient(port + 2).send('login').read(2)).toEqual(['from the file', 'ok'])
})

it("dev does not open an adapter's port without a flag, and names the flags", async () => {
  expect(await startMessage(1)).toContain('\nLine clients: off; enable with --line or --line-port <port>\n')
  await expect(new LineClient(defaultPort).read(1)).rejects.toThrow('ECONNREFUSED')
})

it("dev --line opens the adapter's default port, with TLS if the cluster has it", async () => {
  expect(await startMessage(1, '--line', '--tls')).toContain(`\nLine clients: lines://127.0.0.1:${defaultPort}\n`)
  const client = new LineClient(defaultPort, path.join(folder, 'certs', 'ca.pem'))
  expect(await client.send('login').read(2)).toEqual(['hello', 'ok'])
})

it('dev --line-port opens one port for each node', async () => {
  const message = await startMessage(2, '--line-port', `${port + 2}`)
  expect(message).toContain(`\nLine clients: line://127.0.0.1:${port + 2}, ${port + 3}\n`)
  for (const each of [port + 2, port + 3]) expect(await new LineClient(each).read(1)).toEqual(['hello'])
})

it('the help of both commands lists the flags', () => {
  const [dev, start] = lineProgram(4242).commands.map((command) => command.helpInformation())
  expect(dev).toMatch(/--line +open ports for Line clients, from 4242 up\n +--line-port <port>/)
  expect(start).toMatch(/--line <host:port> +where the node listens for Line clients/)
})
