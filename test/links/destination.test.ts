/** A link whose destination is created again. */
import { appendFileSync, rmSync } from 'node:fs'
import path from 'node:path'
import { expect, it } from 'vitest'
import { copyOf } from '../../client/link/copy.ts'
import { CycleFilter } from '../../client/link/cycle-filter.ts'
import { LinkEnd, messagesOf } from '../../client/link/link-end.ts'
import { contentOf } from '../../client/publish/pending-transaction.ts'
import { restoreNode } from '../../node/index.ts'
import { get } from '../support/admin.ts'
import { realDiskFolder } from '../support/place.ts'
import {
  append,
  backUp,
  copyAndEnd,
  createAgain,
  downgradeRecord,
  messagesIn,
  reset,
  run,
  startCluster,
  stopped,
  untilBodies,
  untilLink,
} from './scene.ts'

const CREATED_AGAIN = stopped('setup', "the destination 's' was created again")

it('A link stops until a reset, also after it was removed', async () => {
  const [a, b] = await Promise.all([startCluster(), startCluster()])
  await copyAndEnd(a, b, 1)
  await b.client.admin.removeLink('l')
  await createAgain(b)
  await append(a, 2)
  run(a, b)
  await untilLink(b, { ...CREATED_AGAIN, lag: 1, copied: 1 })
  expect(await (await get(b.mesh.url('n1'), '/metrics')).text()).toContain('meshmq_link_running{link="l",stream="s"} 0')
  await expect(b.client.admin.skipLink('l')).rejects.toThrow('reset the link')
  await reset(a, b, 'first')
  await untilBodies(b, [1, 2])
  await createAgain(b)
  await untilLink(b, CREATED_AGAIN)
})

it('A copy that was made for a stream does not reach its successor', async () => {
  const [a, b] = await Promise.all([startCluster(), startCluster()])
  await append(a, 1)
  const source = new LinkEnd('source', a.client, 's', undefined)
  const destination = new LinkEnd('destination', b.client, 's', undefined)
  const [from, to] = [await source.state(), await destination.state()]
  const page = await source.page({ identity: from.identity, offsets: [0], waitMs: 0 })
  const [passage] = await new CycleFilter(from, destination, to).filter(messagesOf(page), 1)
  await createAgain(b)
  const content = contentOf([copyOf(passage!, from, to, from.cluster)!], [], () => {})
  await expect(destination.session.publisher.transact(content, {}, undefined)).rejects.toThrow('created again')
  expect(await messagesIn(b)).toEqual([])
})

it('A link continues in a restored destination, and stops if that one is created again', async () => {
  const [a, b] = await Promise.all([startCluster(), startCluster()])
  await copyAndEnd(a, b, 1)
  const restored = await (await backUp(b))()
  await append(a, 2)
  run(a, restored)
  await untilBodies(restored, [1, 2])
  await createAgain(restored)
  await untilLink(restored, CREATED_AGAIN)
})

it('A link of release 0.4.0 continues into the destination that it finds, and then keeps to that', async () => {
  const [a, b] = await Promise.all([startCluster(), startCluster()])
  await copyAndEnd(a, b, 1)
  await downgradeRecord(b)
  await createAgain(b)
  await append(a, 2)
  run(a, b)
  await untilBodies(b, [2])
  await createAgain(b)
  await untilLink(b, CREATED_AGAIN)
})

it('A runner creates its link again in a destination that is restored to before it, unless it began at new', async () => {
  const [a, b] = await Promise.all([startCluster(), startCluster()])
  await b.client.stream('recent').declare({ retention: 'forever' })
  const file = path.join(realDiskFolder(), 'backup')
  for await (const part of b.client.admin.backup()) appendFileSync(file, part)
  run(a, b)
  const recent = run(a, b, { name: 'recent', into: 'recent', start: 'new' })
  await untilLink(b, { state: 'running' }, 'recent')
  await append(a, 1)
  for (const stream of ['s', 'recent']) await untilBodies(b, [1], stream)
  await b.mesh.stopNode('n1')
  rmSync(b.mesh.dataDir('n1'), { recursive: true })
  await restoreNode({ file, id: 'n1', cluster: { n1: b.mesh.url('n1') }, dataDir: b.mesh.dataDir('n1') })
  await (await b.mesh.startNode('n1')).ready()
  await expect(recent.ended).rejects.toThrow("to before the link 'recent'")
  await untilBodies(b, [1])
})
