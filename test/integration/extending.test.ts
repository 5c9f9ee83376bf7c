/** Tests that a consumer keeps a message that it has extended, although its connection to a real node breaks. */
import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net'
import { expect, it } from 'vitest'
import { closeAfterTest } from '../support/close-after-test.ts'
import { TestMesh } from './mesh.ts'

/** A TCP proxy to a node, which the test cuts and restores. */
class TcpProxy {
  readonly #server: Server
  readonly #sockets = new Set<Socket>()
  #isBroken = false

  private constructor(node: URL) {
    this.#server = createServer((socket) => {
      if (this.#isBroken) return void socket.destroy()
      const onward = connect(Number(node.port), node.hostname)
      for (const each of [socket, onward]) {
        this.#sockets.add(each)
        each.on('error', () => {})
        each.on('close', () => {
          this.#sockets.delete(each)
          socket.destroy()
          onward.destroy()
        })
      }
      socket.pipe(onward).pipe(socket)
    })
  }

  static async to(url: string): Promise<TcpProxy> {
    const proxy = new TcpProxy(new URL(url))
    proxy.#server.listen(0, '127.0.0.1')
    await once(proxy.#server, 'listening')
    return proxy
  }

  get url(): string {
    return `ws://127.0.0.1:${(this.#server.address() as AddressInfo).port}`
  }

  break(): void {
    this.#isBroken = true
    for (const socket of this.#sockets) socket.destroy()
  }

  restore(): void {
    this.#isBroken = false
  }

  async close(): Promise<void> {
    this.break()
    this.#server.close()
    await once(this.#server, 'close')
  }
}

it('A message that was extended stays with its consumer while the connection is broken, and the others go to another one', async () => {
  const mesh = closeAfterTest(await TestMesh.start({ detachGraceMs: 100 }))
  const proxy = closeAfterTest(await TcpProxy.to(mesh.url('n1')))
  const worker = await mesh.clientOf([proxy.url], { logger: false, reconnect: { initialMs: 10, maxMs: 50 } })
  const jobs = worker.queue('jobs')
  await jobs.declare()
  for (const body of ['long', 'short']) await jobs.send(body)
  const [long, short] = await jobs.receive({ max: 2 })
  expect([long!.body, short!.body]).toEqual(['long', 'short'])
  await long!.extend(60_000)
  proxy.break()

  const other = (await mesh.client('n2')).queue('jobs')
  const [taken] = await other.receive({ max: 2, waitMs: 10_000 })
  // The grace period of the broken connection is over, since the second message has been redelivered.
  expect(taken).toMatchObject({ body: 'short' })
  expect(await other.receive({ max: 2, waitMs: 500 })).toEqual([])
  expect(await other.stats({ consistent: true })).toMatchObject({ ready: 0, unsettled: 2 })

  proxy.restore()
  await long!.ack()
  await taken!.ack()
  expect(await other.stats({ consistent: true })).toMatchObject({ ready: 0, unsettled: 0, settled: 2 })
})
