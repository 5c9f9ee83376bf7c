import { once } from 'node:events'
import { connect, createServer } from 'node:net'
import { text } from 'node:stream/consumers'
import { expect, it } from 'vitest'
import { Balancer } from '../../../jepsen-lite/cluster/balancer.ts'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { freePorts } from '../../support/place.ts'

it('takes the healthy nodes in turn, and skips one that refuses', async () => {
  const ports = await freePorts(3)
  const nodes = ports.map((port, i) => createServer((socket) => socket.end(`${i}`)).listen(port, '127.0.0.1'))
  for (const node of nodes) closeAfterTest({ close: async () => void node.close() })
  await Promise.all(nodes.map((node) => once(node, 'listening')))
  const balancer = await Balancer.open(ports.map((port) => `ws://127.0.0.1:${port}`))
  closeAfterTest({ close: async () => balancer.close() })
  const dial = async (times: number) => {
    let answers = ''
    while (answers.length < times)
      answers += (await text(connect(Number(new URL(balancer.url).port), '127.0.0.1'))) || '-'
    return answers
  }
  expect(await dial(6)).toBe('012012')
  balancer.setHealthy((index) => index !== 1)
  expect(await dial(4)).toBe('0202')
  nodes[0]!.close()
  expect(await dial(2)).toBe('22')
})
