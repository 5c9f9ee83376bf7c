/** The command line of `npm run bench -- curves`. */
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import type { ClusterOptions } from '../brokers/cluster.ts'
import { integer, split } from '../option-values.ts'
import { type CurveName, curveNames } from './curves.ts'

export interface CurveOptions extends ClusterOptions {
  readonly names: readonly CurveName[]
  /** The points to measure. Empty: all. */
  readonly points: readonly number[]
  /** The length of the measured part of a run. */
  readonly seconds: number
  /** The number of runs for each point. The result is the median. */
  readonly reps: number
  /** The directory that gets figures.json and curves.svg. */
  readonly out: string
}

const usage = `npm run bench -- curves [queues,size,… [options]]    (default: all of ${curveNames.join(',')})
  --secs=3          measured part of a run    --reps=1   runs of each point
  --points=1,1000   only these                --port=17101  first of ten
  --dir=data/bench  on a real disk            --on=leader   or follower: where clients connect
  --out=bench/curves   where figures.json and curves.svg go. Curves that are not measured stay in them
  --profile=n1,closedLoop    nodes and roles to run under --cpu-prof (files in DIR/profiles)`

const definitions = {
  secs: { type: 'string', default: '3' },
  reps: { type: 'string', default: '1' },
  points: { type: 'string', default: '' },
  port: { type: 'string', default: '17101' },
  dir: { type: 'string', default: fileURLToPath(new URL('../../data/bench', import.meta.url)) },
  on: { type: 'string', default: 'leader' },
  out: { type: 'string', default: fileURLToPath(new URL('.', import.meta.url)) },
  profile: { type: 'string', default: '' },
  help: { type: 'boolean', default: false },
} as const

/** Returns undefined if help was requested, which is then printed. Throws on unknown options. */
export function parseCurveOptions(args: readonly string[]): CurveOptions | undefined {
  const { values, positionals } = parseArgs({ args: [...args], options: definitions, allowPositionals: true })
  if (values.help) {
    process.stdout.write(`${usage}\n`)
    return undefined
  }
  if (values.on !== 'leader' && values.on !== 'follower') throw new Error('--on must be leader or follower')
  return {
    names: positionals.length === 0 ? curveNames : positionals.flatMap(split).map(curveName),
    points: split(values.points).map((text) => integer('points', text, 0)),
    seconds: integer('secs', values.secs),
    reps: integer('reps', values.reps),
    directory: values.dir,
    port: integer('port', values.port),
    on: values.on,
    out: values.out,
    profile: split(values.profile),
  }
}

function curveName(text: string): CurveName {
  const name = curveNames.find((candidate) => candidate === text)
  if (name === undefined) throw new Error(`there is no curve '${text}': choose from ${curveNames.join(', ')}`)
  return name
}
