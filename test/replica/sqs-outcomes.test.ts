import { expect, it } from 'vitest'
import type { Effect } from '../../node/machine/index.ts'
import { awaitingNode } from '../../node/replica/awaited-commits.ts'
import { withoutSqsOutcomes } from '../../node/replica/sqs-outcomes.ts'
import { receiptsOf, settleCommand, sqsReceiveCommand, sqsScene } from '../machine/sqs/scene.ts'

/** null stands for all nodes. */
const toldOf = (effects: readonly Effect[]) => [
  ...new Set(withoutSqsOutcomes(effects).map((each) => awaitingNode(each, effects))),
]

it("only the caller's node awaits the commit of an SQS receive or deletion, unless the entry has another command", () => {
  const { client } = sqsScene()
  client.control({ type: 'bind', queue: 'q', pattern: 'a' })
  client.publish('a')
  const received = client.control(sqsReceiveCommand())
  const deleted = client.control(settleCommand('ackLate', receiptsOf(received)))
  const bound = client.control({ type: 'bind', queue: 'q', pattern: 'b' })
  expect(toldOf([...received, ...deleted])).toEqual([expect.any(String)])
  expect(toldOf([...received, ...deleted, ...bound])).toContain(null)
})
