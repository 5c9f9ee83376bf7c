import { expect, it } from 'vitest'
import { RequestQueue } from '../../../node/adapters/redis/request-queue.ts'
import type { AdapterHost } from '../../../node/adapters/shared/adapter.ts'
import { RequestBudget } from '../../../node/adapters/shared/request-budget.ts'
import { MemoryBudget } from '../../../node/base/memory-budget.ts'

it("All connections together parse about twice the node's budget, and none is starved", () => {
  const node = {
    connections: { size: 100 },
    host: { requestBudget: new RequestBudget(1) } as AdapterHost,
    queueMemory: new MemoryBudget(1_000_000),
  }
  // With its overhead, this request counts as 1,000 bytes.
  const request = { command: undefined, args: [Buffer.from('PING')], bytes: 808 }
  const fill = (queue: RequestQueue) => {
    let count = 0
    for (; !queue.isFull; count++) queue.push(request)
    return count
  }
  const queues = Array.from({ length: 100 }, () => new RequestQueue(node))
  expect(queues.map(fill)).toEqual([1_001, ...Array(99).fill(11)])
  for (const queue of queues) queue.clear()
  expect(fill(queues[1]!)).toBe(1_001)
})
