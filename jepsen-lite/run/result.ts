/**
 * The results of a run, as plain values. The results folder and the report are made from them alone. Times are in
 * nanoseconds since the run began, as in the history, unless a name has another unit.
 */
import type { NetworkKind } from '../cluster/networks.ts'
import type { Event } from '../history.ts'
import type { Totals } from '../nemesis.ts'
import type { Anomaly } from '../workload.ts'

/**
 * The settings of a run, including defaults. Together with the build of the nodes they fix the operations and faults.
 */
export interface RunSettings {
  readonly workload: string
  readonly nemeses: readonly string[]
  readonly seconds: number
  readonly seed: number
  readonly nodes: number
  readonly concurrency: number
  /** Operations per second of all processes together; 0: as fast as possible. */
  readonly rate: number
  /** `default`: the workload's own bodies; `mixed`: bodies of up to 1 MiB (run/mixed-sizes.ts). */
  readonly sizes: 'default' | 'mixed'
  /** The program that the nodes run: the path of the CLI's JavaScript file. */
  readonly bin: string
  /** The network between nodes and clients. */
  readonly network: NetworkKind['name']
  /** The user's node settings, merged into the configuration of each node. */
  readonly nodeOptions: Readonly<Record<string, unknown>>
  /** The file with further node settings. Only its path is reported, since it may hold secrets. */
  readonly config?: string
  /** The first of the run's ports. Default: any free ones. */
  readonly port?: number
  /** Whether the SDK's clients and the CLI know the cluster only by the address of a load balancer. */
  readonly balancer?: boolean
  /** Whether each node runs in a service, together with its clients. */
  readonly embedded?: boolean
  /** The user's commands, which take the place of a workload. */
  readonly application?: ApplicationSettings
}

export interface ApplicationSettings {
  readonly run: readonly string[]
  readonly check: string
}

/** A user's command as it fared in the run. */
export interface CommandRecord {
  /** `run-1`, `run-2`, … or `check`. */
  readonly name: string
  readonly command: string
  readonly starts: number
  readonly kills: number
  /** How often the command ended by itself, other than with exit code 0. */
  readonly failures: number
  readonly lines: readonly OutputLine[]
}

export interface OutputLine {
  readonly time: number
  readonly text: string
  /** Whether the runner wrote the line, and not the command. */
  readonly isNote: boolean
}

export interface Versions {
  /** The output of `meshmq --version` of the nodes' build. */
  readonly meshmq: string
  readonly node: string
  /**
   * The commit of the checkout that contains the nodes' build, with `-dirty` if files differ; undefined if it is not in
   * a checkout.
   */
  readonly commit: string | undefined
  readonly platform: string
}

/** A fault as planned before the start. */
export interface PlannedFault {
  /** The fault's index in the schedule, from 0. */
  readonly number: number
  /** When the fault begins, in milliseconds since the run's first operation. */
  readonly atMs: number
  readonly holdMs: number
  readonly nemesis: string
  /** The fault's name as far as it is known before the run, such as `partition leader | others`. */
  readonly name: string
}

/** A fault as it happened. The report shades these times. */
export interface FaultWindow {
  /** The fault's index in the schedule. */
  readonly number: number
  readonly nemesis: string
  readonly name: string
  readonly from: number
  /** The time at which the fault was completely undone. */
  readonly to: number
  /** Describes the fault's effects, as reported when it began and ended. */
  readonly what: string
  readonly done: Totals
  /**
   * The time from `to` until the cluster had recovered. Among overlapping faults, only the one that ended last has it.
   */
  readonly recoveryMs?: number
  /** Why the fault could not begin or end. */
  readonly error?: string
}

/** The state of the cluster at one moment, as its admin interface reported it. */
export interface WatchSample {
  readonly time: number
  readonly leader: string | undefined
  readonly term: number
  /** Names of the nodes that are ready. */
  readonly ready: readonly string[]
}

/** The parts of a run, in this order. */
export type PhaseName = 'start' | 'setup' | 'faults' | 'heal' | 'drain' | 'agree' | 'check'

export interface PhaseWindow {
  readonly name: PhaseName
  readonly from: number
  readonly to: number
}

export interface Verdict {
  /** False if there is an anomaly; `unknown` if there is none, but the run is inconclusive. */
  readonly valid: true | false | 'unknown'
  /** Why the run is not valid, one sentence each. Empty for a valid run. */
  readonly reasons: readonly string[]
  readonly anomalies: readonly Anomaly[]
  /** Counts from the checker, and `ok.publish`, `fail.publish`, `info.publish`, … for each kind of operation. */
  readonly counts: Readonly<Record<string, number>>
  /** For each nemesis: whether its faults had an effect, and the sum of their effects. A key of results.json. */
  readonly bite: readonly NemesisEffect[]
}

export interface NemesisEffect {
  readonly nemesis: string
  readonly faults: number
  readonly done: Totals
  /** Why the faults had no effect. */
  readonly problem?: string
}

export interface RunResult {
  readonly settings: RunSettings
  readonly versions: Versions
  /** When the run began, in ISO 8601. */
  readonly startedAt: string
  readonly verdict: Verdict
  readonly history: readonly Event[]
  readonly schedule: readonly PlannedFault[]
  readonly faults: readonly FaultWindow[]
  readonly phases: readonly PhaseWindow[]
  readonly watch: readonly WatchSample[]
  /** Totals of the whole run from links, processes and the admin interface: elections, bytesDropped, kills, … */
  readonly evidence: Totals
  readonly nodes: readonly string[]
  readonly commands?: readonly CommandRecord[] | undefined
}
