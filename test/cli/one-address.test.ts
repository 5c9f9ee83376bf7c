/** The commands reach one follower, below a prefix of a reverse proxy. The members' own addresses refuse them. */
import { once } from 'node:events'
import { createServer, request } from 'node:http'
import { type AddressInfo, connect } from 'node:net'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { LoopbackMesh } from '../integration/mesh.ts'
import { eventually } from '../support/eventually.ts'
import { runCli } from './run-cli.ts'

const TOKEN = 'the-token-of-this-test-0123456789'
let mesh: LoopbackMesh
let asked: string
let origin: string

const portOfAsked = () => Number(new URL(mesh.url(asked)).port)
const proxy = createServer((incoming, response) => {
  const { url, method, headers } = incoming
  if (!url!.startsWith('/mq/')) return void response.writeHead(404).end()
  const target = { host: '127.0.0.1', port: portOfAsked(), path: url!.slice(3), method, headers, agent: false }
  const outgoing = request(target, (answer) => answer.pipe(response.writeHead(answer.statusCode!, answer.headers)))
  incoming.pipe(outgoing.on('error', () => response.destroy()))
}).on('upgrade', ({ url, headers }, socket) => {
  if (!url!.startsWith('/mq/')) return void socket.on('error', () => {}).end('HTTP/1.1 404 Not Found\r\n\r\n')
  const node = connect(portOfAsked(), '127.0.0.1')
  const lines = Object.entries(headers).map(([name, value]) => `${name}: ${value}\r\n`)
  node.write(`GET ${url!.slice(3)} HTTP/1.1\r\n${lines.join('')}\r\n`)
  socket.on('error', () => node.destroy()).pipe(node)
  node.on('error', () => socket.destroy()).pipe(socket)
})

beforeAll(async () => {
  mesh = await LoopbackMesh.start({ tokens: [TOKEN] })
  await once(proxy.listen(0, '127.0.0.1'), 'listening')
  origin = `ws://127.0.0.1:${(proxy.address() as AddressInfo).port}`
})
afterAll(async () => {
  await mesh.close()
  proxy.close()
})

/** Leads the proxy to a follower, once all members agree on the leader. */
async function askFollower(): Promise<void> {
  asked = await eventually(async () => {
    const statuses = await Promise.all(mesh.ids.map((id) => mesh.node(id).status()))
    const leader = statuses[0]!.leader
    return leader && statuses.every((status) => status.leader === leader) && mesh.ids.find((id) => id !== leader)
  })
}

function cli(command: string, path = '/mq/') {
  const firewall = `import net from 'node:net'
    const { connect } = net.Socket.prototype
    net.Socket.prototype.connect = function (...args) {
      if (String(args.flat()[0].port) === '${new URL(origin).port}') return connect.apply(this, args)
      setImmediate(() => this.destroy(new Error('unreachable')))
      return Object.assign(this, { connecting: true })
    }`
  const NODE_OPTIONS = `--import=data:text/javascript;base64,${btoa(firewall)}`
  return runCli([...command.split(' '), '-s', origin + path], { environment: { NODE_OPTIONS, MESHMQ_TOKEN: TOKEN } })
}

it('checks the quorum, and shows the status of every member', async () => {
  await askFollower()
  expect(await cli('check quorum')).toMatchObject({ code: 0, stdout: expect.stringContaining('3 of 3 voters run') })
  const { members } = JSON.parse((await cli('cluster status --json', '/mq/client')).stdout)
  expect(members.map(({ status }: { status?: { node: string } }) => status?.node)).toEqual(mesh.ids)
})

it("gives a follower's client the lag of every member, as the dashboard needs it", async () => {
  await askFollower()
  const { admin } = await mesh.clientOf([`${origin}/mq/`], { token: TOKEN })
  expect(await admin.nodes()).toMatchObject(mesh.ids.map((node) => ({ node, lagEntries: expect.any(Number) })))
})

it.each(['queue ls', 'cluster status'])('%s names the slash that a prefix lacks', async (command) => {
  expect(await cli(command, '/other')).toMatchObject({
    code: 1,
    stderr: expect.stringContaining('end it with a slash'),
  })
})

it("changes the cluster, and passes the leader's refusal on", async () => {
  await askFollower()
  expect(await cli('cluster promote n9')).toMatchObject({ code: 1, stderr: expect.stringMatching(/NotFound.*'n9'/) })
  const { stdout } = await cli(`cluster transfer-leader ${asked} --json`)
  expect(JSON.parse(stdout)).toMatchObject({ leader: asked })
})
