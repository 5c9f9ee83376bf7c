import { expect, it } from 'vitest'
import { describeFailure } from '../simulation/report.ts'
import { runSeed } from './run.ts'

/**
 * Seeds that once found a bug. A seed gives a different run once the random draws change, so each bug also has a
 * direct test, which the comments name.
 */
const found: readonly (readonly [bug: string, seed: number])[] = [
  // test/replica/body-reader.test.ts
  ['entries that were read ahead and then replaced by another leader were returned as bodies', 570],
  // test/raft/bootstrap.test.ts
  ['a cluster was never bootstrapped once a crash had torn the first write of a member', 345],
  ['a cluster was never bootstrapped once a crash had torn the first write of a member', 949],
  // test/gateway/gateway.test.ts
  [
    'deliveries to a session whose attach entry a checkpoint replaced were lost until their visibility timeout',
    302_313,
  ],
  [
    'deliveries to a session whose attach entry a checkpoint replaced were lost until their visibility timeout',
    401_886,
  ],
  ['a leader rejected publishes because of a disk report that a peer had sent over a closed link', 500_243],
  // test/client/consume/consumer-faults.test.ts
  [
    'a subscription whose commands had yet to be sent when the session was lost got no messages and no error',
    3_001_274,
  ],
]

it.each(found)('no longer: %s (seed %i)', async (_, seed) => {
  const result = await runSeed(seed)
  expect(describeFailure(result, 'system')).toBe(`seed ${seed} passes`)
})
