/**
 * Directs a random log at the cases of coverage.ts that no log has reached yet. Rare fields, upgrades and states would
 * each take dozens of logs to occur by chance. The directed entries stand between the random ones, so they meet
 * whatever state those have left, and the later ones go on from theirs.
 */
import type { ControlCommand } from '../../../wire/frames/control.ts'
import { MACHINE_VERSION } from '../../../wire/machine-version.ts'
import type { Model } from '../model/model.ts'
import type { DirectedEntry, Log, Upgrade } from '../support/beside-model.ts'
import { commandRows } from './commands.ts'
import { rowsOf, versionsText } from './coverage.ts'
import { Chooser, withoutUndefined } from './draws.ts'
import { type LogEntry, randomOf } from './log.ts'
import { scenes, senderIn } from './rare-states.ts'
import { ALL_VERSIONS } from './restarts.ts'

/** Many drawn commands are rejected, so each missing row gets several. */
const COMMANDS_PER_ROW = 3
const DRAWS_PER_COMMAND_MAX = 300

type CommandType = keyof typeof commandRows

/** The commands for those rows whose descriptions do not name one, by the first word of the description. */
const commandsByRow: Readonly<Record<string, CommandType>> = {
  removal: 'overrideSettings',
  right: 'setUser',
  action: 'settleDetached',
}

export function directedAt(
  wanted: readonly string[],
  drawn: { readonly log: readonly LogEntry[]; readonly upgrades: readonly Upgrade[] },
): { log: Log; upgrades: readonly Upgrade[] } {
  const random = randomOf(drawn.log)
  // Some logs stay as they are, for the cases that only earlier versions have.
  if (random.chance(0.1)) return drawn
  const parts: Log[] = drawn.log.map((entry) => [entry])
  // The first entry comes with the opening of the log, so it stays the first.
  const insert = (entries: readonly DirectedEntry[], positions: number) =>
    parts.splice(1 + random.below(positions), 0, entries.map(inNewestVersion))
  // Scenes come early, so that many operations and checkpoints see their states.
  for (const { reaches, entries } of scenes) if (wanted.some((text) => reaches.test(text))) insert(entries, 4)
  for (const row of wanted) insert(commandsWith(row, random.below(2 ** 30)), parts.length)
  return { log: parts.flat(), upgrades: upgradesFor(wanted, random) }
}

function inNewestVersion({ elapsedMs, frames }: DirectedEntry): DirectedEntry {
  return { elapsedMs, frames: (model) => (model.machineVersion === MACHINE_VERSION ? frames(model) : []) }
}

/** A missing upgrade, or else the newest version from the start. */
function upgradesFor(wanted: readonly string[], random: Chooser): Upgrade[] {
  const missing = ALL_VERSIONS.flatMap((from) =>
    ALL_VERSIONS.filter((to) => to >= from && wanted.includes(versionsText(from, to))).map((to) => [from, to] as const),
  )
  const [from, to] = random.maybe(0.5, ...missing) ?? [MACHINE_VERSION, MACHINE_VERSION]
  const at = 3 + random.below(10)
  return [
    { at: 1, version: from },
    { at, version: to },
    { at: at + 1 + random.below(10), version: MACHINE_VERSION },
  ]
}

/** An entry with commands that have this row, drawn by their table as usual. None if the row is not one of a command. */
function commandsWith(row: string, seed: number): DirectedEntry[] {
  const [first, second] = row.split(' ') as [string, string]
  const type = commandsByRow[first] ?? ((first === 'command' ? second : first) as CommandType)
  if (!(type in commandRows)) return []
  function* frames(model: Model) {
    const random = new Chooser(seed)
    for (let left = COMMANDS_PER_ROW; left > 0; left--) {
      const { session, control } = yield* senderIn(model)
      for (let draws = 0; draws < DRAWS_PER_COMMAND_MAX; draws++) {
        const fields = commandRows[type]({ random, model, session })
        const frame = control(withoutUndefined<ControlCommand>({ type, ...fields }))
        if (!rowsOf(frame).includes(row)) continue
        yield frame
        break
      }
    }
  }
  return [{ elapsedMs: 1, frames }]
}
