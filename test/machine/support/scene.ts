/** A machine of the newest version with one client, and short forms of the commands that tests of queues need. */
import { MACHINE_VERSION } from '../../../wire/machine-version.ts'
import type { MessageAttributes } from '../../../wire/message/attributes.ts'
import type { FixedSettings, SettingChanges } from '../../../wire/model/queue-settings.ts'
import { MirroredWorld } from './checkpoints.ts'
import type { World } from './world.ts'

export const DEAD_LETTERS = 'meshmq.dead-letters'

/** By default the machine is restored from a checkpoint after every entry. */
export function scene(world: World = new MirroredWorld(), version = MACHINE_VERSION) {
  if (world instanceof MirroredWorld) world.raise(version)
  else world.machine.raise(version)
  const client = world.open()
  return {
    world,
    client,
    configure: (queue: string, settings: FixedSettings & SettingChanges = {}) =>
      client.control({ type: 'configureQueue', queue, settings }),
    set: (queues: string, settings: SettingChanges | null) =>
      client.control({ type: 'overrideSettings', queues, settings }),
    send: (queue: string, ...attributes: MessageAttributes[]) =>
      world.apply({ ...client.publishFrame(...attributes.map(() => `#${queue}`)), attributes }),
    ready: (...queues: string[]) => queues.map((queue) => world.machine.queues.stats(queue)!.ready),
    /**
     * Lets time pass until no timer is left before `untilMs`. Returns the number of entries, which is at most `most`.
     */
    runTimers(untilMs = Number.POSITIVE_INFINITY, most = 1000) {
      let entries = 0
      for (; entries < most && (world.machine.nextTimerMs() ?? untilMs) < untilMs; entries++) {
        world.advance(Math.max(0, Math.ceil(world.machine.nextTimerMs()!) - world.timeMs))
      }
      return entries
    },
  }
}
