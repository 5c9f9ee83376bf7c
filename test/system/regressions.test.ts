/**
 * Every seed that has ever failed in a simulator, with its cause. A seed gives a different run once the random draws
 * change, so each bug of the product also has a direct test, which the comments name.
 * No seed of `npm run sim -- raft` is known to have failed.
 */
import { describe, expect, it } from 'vitest'
import { describeFailure } from '../simulation/report.ts'
import type { RunResult } from '../simulation/result.ts'
import type { SimulatorName } from '../simulation/simulators.ts'
import { runOperatorSeed } from './operator/run.ts'
import { runProtocolSeed } from './protocols/run.ts'
import { runSeed } from './run.ts'

type Failed = readonly [cause: string, ...seeds: number[]]

function replay(
  name: SimulatorName,
  run: (seed: number) => Promise<RunResult<object>>,
  failed: readonly Failed[],
): void {
  const cases = failed.flatMap(([cause, ...seeds]) => seeds.map((seed) => [cause, seed] as const))
  describe(`npm run sim -- ${name}`, () => {
    it.each(cases)('no longer: %s (seed %i)', async (_, seed) => {
      expect(describeFailure(await run(seed), name)).toBe(`seed ${seed} passes`)
    })
  })
}

replay('system', runSeed, [
  ['the check of a watch expected the same error from the previous release and the present one', 5040],
  // test/replica/body-reader.test.ts
  ['entries that were read ahead and then replaced by another leader were returned as bodies', 570],
  // test/raft/bootstrap.test.ts
  ['a cluster was never bootstrapped once a crash had torn the first write of a member', 345, 949],
  // test/gateway/gateway.test.ts
  ['deliveries were delayed if a checkpoint replaced the attach entry of their session', 302_313, 401_886],
  ['a leader rejected publishes because of a disk report that a peer had sent over a closed link', 500_243],
  // test/client/consume/consumer-faults.test.ts
  ['a subscription whose commands were unsent when the session was lost got no messages and no error', 3_001_274],
  // test/client/consume/lease-renewal.test.ts
  ['a consumer handled a buffered message after its visibility timeout', 2_003_330],
  // test/client/subscribe/one-queue.test.ts
  ['a message that matched no subscription of a client was slow to reach another client', 157, 2_000_019],
  // Mistakes of the simulator
  ['a disk was wiped during a membership change to voters that tolerate no fault', 9_102_431],
  ['the check of a raise demanded a link that had ended between the decision and the write', 141],
  ['the run waited for scheduled messages while most clocks were an hour behind', 70_000_226],
  ['distant nodes had to bootstrap and to drain a backlog as fast as close ones', 163, 194],
  ['a node had to join a cluster that has logins and no secret', 63, 81, 135],
  ['distant receivers polled so often that one of them always had a pending call', 27],
])

replay('protocols', runProtocolSeed, [
  // test/raft/bootstrap.test.ts
  ['a new cluster began with the first machine version if a member crashed after its vote', 80_000_521, 80_000_704],
  // test/members/membership-operations.test.ts
  ['a node was added although it had stopped while the change waited for another one', 80_000_949],
  // Mistakes of the simulator
  ['the audit read at a node with hidden damage, and counted its exit as a failure', 168],
  ['a node that was held back did not stall in long scripts', 189],
  ['a fault destroyed the only copies of a segment while a node lagged', 249_769_290],
  ['the exit of a node that is too old was simulated as a power failure', 61_155_157],
  ['the audit used Kafka at a node without adapters', 70_000_015],
])

replay('operator', runOperatorSeed, [
  // Mistakes of the simulator
  ['a gap that was inherited from an incomplete backup counted as a new loss', 61_155_158],
  ['the operator moved to a replica without claims and objects, and omitted --accept-missing', 70_000_224],
  ['readers of Redis had to pass a gap of a backup whose loss no cluster had accepted', 80_000_012],
  ['a link had to bring back an aborted record whose offset the operator had deleted', 80_000_059],
  ['a cluster whose only object was lost had to refuse an empty bucket', 676],
  ['a reader of Redis gave up before distant nodes could answer its commands', 11, 42],
])
