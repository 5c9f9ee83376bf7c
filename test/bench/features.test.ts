/** A row of the workload `features` fails if its deliveries are wrong. */
import { expect, it } from 'vitest'
import { openScope } from '../../bench/features/scope.ts'

const server = { addresses: ['127.0.0.1:1'], pids: [], startMs: 0, stop: async () => {} }

function deliver(...bodies: string[]): Promise<number> {
  const { scope, guard } = openScope(server, 1, new AbortController().signal)
  return guard(scope.delivered(1, () => bodies.map((body) => scope.arrived(body, 'right')), 2))
}

it('a step ends with its deliveries, and fails on a wrong one or one too many', async () => {
  expect(await deliver('right', 'right')).toBe(1)
  await expect(deliver('right', 'wrong')).rejects.toThrow('wrong')
  await expect(deliver('right', 'right', 'right')).rejects.toThrow('not expected')
})
