/** After `reportPositions`, a session learns where its messages with a `dedupId` are in the log. */
import { expect, it } from 'vitest'
import { scene } from '../support/scene.ts'

it('Only messages with a dedupId get their positions, duplicates too, and only in the session that asked', () => {
  const { world, client, configure } = scene()
  configure('q')
  const other = world.open()
  client.control({ type: 'reportPositions' })
  const resultsOf = (sender: typeof client, ...ids: (string | undefined)[]) => {
    const attributes = ids.map((dedupId) => (dedupId === undefined ? {} : { dedupId, dedupMs: 1000 }))
    const effects = world.apply({ ...sender.publishFrame(...ids.map(() => '#q')), attributes })
    return effects.flatMap((each) => (each.type === 'outcome' ? [each.outcome] : []))
  }
  const [first, index] = [client.sequence, world.entries.length + 1]
  expect(resultsOf(client, undefined, 'a', 'a', 'b')).toEqual([
    { sequence: first + 1, result: { index, position: 1 } },
    { sequence: first + 2, result: { session: client.session, sequence: first + 1, index, position: 2 } },
    { sequence: first + 3, result: { index, position: 3 } },
  ])
  expect(resultsOf(other, 'c')).toEqual([])
})
