/** Clients that connect while the node is busy, as after the failure of another node. */
import { spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import process from 'node:process'
import { expect, it } from 'vitest'
import { closeAfterTest } from '../support/close-after-test.ts'
import { ALL_PORTS, portsOf } from '../support/failed-logins.ts'
import { LoopbackMesh } from './mesh.ts'

/** More than the default listen backlog of Node.js. */
const CLIENTS = 600
const HANG_MS = 60_000
const systemMax = process.platform === 'linux' ? Number(readFileSync('/proc/sys/net/core/somaxconn', 'utf8')) : 0

const connectAll = `
  const { once } = require('node:events')
  const { connect } = require('node:net')
  async function main() {
    for (const [name, port] of Object.entries(JSON.parse(process.argv[1]))) {
      const sockets = Array.from({ length: ${CLIENTS} }, () => connect(port, '127.0.0.1'))
      await Promise.all(sockets.map((socket) => once(socket, 'connect')))
      for (const socket of sockets) socket.destroy()
      console.log(name)
    }
  }
  main()`

it.skipIf(systemMax < CLIENTS)('every port queues a burst of connections that it cannot accept yet', async () => {
  const mesh = closeAfterTest(await LoopbackMesh.start(ALL_PORTS, 1))
  const ports = portsOf(mesh.node('n1'))
  // The node runs in this process, so it accepts nothing until the clients have ended.
  const clients = spawnSync(process.execPath, ['-e', connectAll, JSON.stringify(ports)], { timeout: HANG_MS })
  expect(`${clients.stdout}${clients.stderr}`.trim().split('\n')).toEqual(Object.keys(ports))
})
