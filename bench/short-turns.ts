/**
 * `--turns`: the clusters of all brokers run at the same time, and the load goes from one to the next. So each broker
 * gets its share of the slow seconds of a machine.
 */
import { addRun, type Entry } from './contender.ts'
import { median } from './figures.ts'
import type { BenchOptions } from './options.ts'
import { TURN_SECONDS } from './workloads/turns.ts'
import type { Figures, Turns, Workload } from './workloads/workload.ts'

/** A broker that runs, and the figures of its turns so far. */
interface Player {
  readonly turns: Turns
  readonly figures: Figures[]
  /** Why a turn has failed. The broker then takes no more turns. */
  failure?: Error
}

/** Starts one broker after the other. When all of them run, they take their turns. Then they stop in the opposite order. */
export async function runTogether(
  workload: Workload,
  [entry, ...others]: readonly Entry[],
  options: BenchOptions,
  players: readonly Player[] = [],
): Promise<void> {
  if (entry === undefined) return takeTurns(players, options)
  let together: Promise<void> | undefined
  try {
    await entry.contender.run(workload, entry.result, async (bench) => {
      const player: Player = { turns: await workload.inTurns!(bench), figures: [] }
      together = runTogether(workload, others, options, [...players, player])
      await together
      if (player.failure !== undefined) throw player.failure
      await player.turns.check()
      addRun(workload, entry.result, mediansOf(player.figures))
    })
  } finally {
    // If the benchmark is stopped, the process must not end before the other brokers have stopped too.
    await together
  }
  if (together === undefined) await runTogether(workload, others, options, players)
}

async function takeTurns(players: readonly Player[], { warmUpSeconds, turns }: BenchOptions): Promise<void> {
  for (let turn = -warmUpSeconds / TURN_SECONDS; turn < turns!; turn++) {
    for (const player of players.filter(({ failure }) => failure === undefined)) {
      try {
        const figures = await player.turns.take()
        if (turn >= 0) player.figures.push(figures)
      } catch (error) {
        player.failure = error as Error
      }
    }
  }
}

function mediansOf(turns: readonly Figures[]): Figures {
  return Object.fromEntries(Object.keys(turns[0]!).map((name) => [name, median(turns.map((turn) => turn[name]!))]))
}
