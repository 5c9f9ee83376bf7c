/** The list of all nemeses, which are the generators of faults. */

import type { Nemesis } from '../nemesis.ts'
import { bucket } from './bucket.ts'
import { clients } from './clients.ts'
import { clock } from './clock.ts'
import { bitFlip } from './disk/bit-flip.ts'
import { failingSync } from './disk/failing-sync.ts'
import { fullDisk } from './disk/full-disk.ts'
import { lostWrites } from './disk/lost-writes.ts'
import { slowSync } from './disk/slow-sync.ts'
import { smallDisk } from './disk/small-disk.ts'
import { tornTail } from './disk/torn-tail.ts'
import { wipe } from './disk/wipe.ts'
import { block } from './hosts/block.ts'
import { join } from './hosts/join.ts'
import { leak } from './hosts/leak.ts'
import { restart } from './hosts/restart.ts'
import { kill } from './kill.ts'
import { members } from './members.ts'
import { memory } from './memory.ts'
import { delay } from './network/delay.ts'
import { lag } from './network/lag.ts'
import { partition } from './network/partition.ts'
import { slowConsumer } from './network/slow-consumer.ts'
import { slowLink } from './network/slow-link.ts'
import { stall } from './network/stall.ts'
import { pause } from './pause.ts'
import { rolling } from './rolling.ts'
import { transfer } from './transfer.ts'

/** The nemeses, in the order in which `--list` prints them. */
export const nemeses: readonly Nemesis[] = [
  kill,
  partition,
  pause,
  delay,
  lag,
  stall,
  slowLink,
  transfer,
  members,
  rolling,
  clients,
  slowConsumer,
  lostWrites,
  slowSync,
  failingSync,
  fullDisk,
  smallDisk,
  tornTail,
  bitFlip,
  wipe,
  clock,
  bucket,
  memory,
  block,
  leak,
  restart,
  join,
]
