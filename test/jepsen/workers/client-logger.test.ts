import { expect, it } from 'vitest'
import { connect } from '../../../client/index.ts'
import { undecodables } from '../../../jepsen-lite/check/deliveries.ts'
import { clientLogger } from '../../../jepsen-lite/workers/client-logger.ts'
import { LoopbackMesh } from '../../integration/mesh.ts'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { eventually } from '../../support/eventually.ts'
import { HistoryBuilder } from '../check/history-builder.ts'

it('a message that a subscription cannot decode is corrupt, though no handler sees it', async () => {
  const mesh = closeAfterTest(await LoopbackMesh.start({}, 1))
  const builder = new HistoryBuilder()
  const logger = clientLogger((f, value) => builder.emit('0 client', f, value))
  const client = closeAfterTest(await connect({ servers: mesh.urls, logger }))
  const handled: unknown[] = []
  await client.subscribe('q', ({ body }) => void handled.push(body), { queue: 'q' })
  const { id } = await client.publish('q', Buffer.from('{"id":'), { contentType: 'application/json' })
  await eventually(() => builder.history.length + handled.length > 0)
  expect(handled).toEqual([])
  expect(undecodables(builder.history)[0]).toEqual({
    type: 'corrupt',
    message: `${id} on q was delivered with a body that cannot be decoded`,
    events: [0],
  })
})
