/** An adapter may pass a delivery on only after a promise, as for `basic.get`. Its bytes must count before the next. */
import { expect, it } from 'vitest'
import { InProcessSocket } from '../../node/listeners/in-process-socket.ts'

it('stops sending to an adapter that writes to a stalled client a moment later', async () => {
  const [gateway, adapter] = InProcessSocket.pair()
  const remote = { address: undefined, bufferedBytes: 0, onDrain: () => () => {} }
  gateway.serve(remote)
  adapter.receive = (frame) => queueMicrotask(() => (remote.bufferedBytes += frame.length))
  let sent = 0
  const pump = () => {
    for (; sent < 20 && gateway.bufferedBytes === 0; sent++) gateway.send(new Uint8Array(100))
  }
  gateway.onDrain(pump)
  pump()
  for (let turn = 0; turn < 30; turn++) await new Promise(setImmediate)
  expect([sent, remote.bufferedBytes]).toEqual([2, 200])
})
