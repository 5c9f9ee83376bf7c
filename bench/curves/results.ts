/** The figures of all curves: kept in figures.json, and drawn as curves.svg. */
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import type { describeMachine } from '../stats/system.ts'
import { type Curve, type CurveName, curveNames, curves } from './curves.ts'
import { drawPage, short } from './drawing.ts'
import type { Point } from './measure.ts'

interface Measured {
  readonly machine: ReturnType<typeof describeMachine>
  readonly seconds: number
  readonly points: readonly Point[]
}

export type Results = Partial<Record<CurveName, Measured>>

const FIGURES = 'figures.json'
const DRAWING = 'curves.svg'

export function readResults(directory: string): Results {
  const file = path.join(directory, FIGURES)
  return existsSync(file) ? (JSON.parse(readFileSync(file, 'utf8')) as Results) : {}
}

export function writeResults(directory: string, results: Results): void {
  mkdirSync(directory, { recursive: true })
  writeFileSync(path.join(directory, FIGURES), `${JSON.stringify(results, undefined, 2)}\n`)
  writeFileSync(path.join(directory, DRAWING), draw(results))
}

function draw(results: Results): string {
  const rows = curveNames.flatMap((name) => {
    const points = results[name]?.points ?? []
    if (points.length === 0) return []
    const { title, unit: xLabel, areBytes = false }: Curve = curves[name]
    const textOf = areBytes ? bytes : short
    const of = (figure: 'nodeCpuSeconds' | 'rate') => points.map((point) => [point.x, point[figure]] as const)
    const rate = { title: 'deliveries per second', xLabel, textOf, points: of('rate') }
    const cpu = {
      title: 'CPU seconds of all nodes per million deliveries',
      xLabel,
      textOf,
      points: of('nodeCpuSeconds'),
    }
    return [[title, [rate, cpu]] as const]
  })
  return drawPage(rows)
}

function bytes(count: number): string {
  if (count >= 1024 * 1024) return `${count / (1024 * 1024)} MiB`
  return count >= 1024 ? `${count / 1024} KiB` : `${count} B`
}
