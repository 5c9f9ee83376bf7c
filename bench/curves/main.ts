/**
 * `npm run bench -- curves`: measures how the rate and the CPU time of a message change with the number of queues,
 * connections, bindings and so on.
 */
import { readBuild } from '../build.ts'
import { formatFigure } from '../stats/figures.ts'
import { describeMachine, requireRealDisk } from '../stats/system.ts'
import { type CurveName, curves } from './curves.ts'
import { measureCurve, type Point } from './measure.ts'
import { type CurveOptions, parseCurveOptions } from './options.ts'
import { readResults, writeResults } from './results.ts'

/** Measures a curve, and prints each point as soon as it is known. */
async function run(name: CurveName, options: CurveOptions): Promise<Point[]> {
  const { title, unit } = curves[name]
  process.stdout.write(`\n${title}\n\n| ${unit} | deliveries/s | node CPU s/M | client CPU s/M | p99 ms |\n`)
  process.stdout.write('|---|---|---|---|---|\n')
  const points: Point[] = []
  for await (const point of measureCurve(curves[name], options)) {
    const { x, rate, nodeCpuSeconds, clientCpuSeconds, p99Ms } = point
    const cells = [rate, nodeCpuSeconds, clientCpuSeconds, p99Ms].map(formatFigure)
    process.stdout.write(`| ${x.toLocaleString('en-US')} | ${cells.join(' | ')} |\n`)
    points.push(point)
  }
  return points
}

async function main(): Promise<void> {
  const options = parseCurveOptions(process.argv.slice(2))
  if (options === undefined) return
  readBuild()
  requireRealDisk(options.directory)
  const results = readResults(options.out)
  for (const name of options.names) {
    try {
      const points = await run(name, options)
      results[name] = { machine: describeMachine(), seconds: options.seconds, points }
      writeResults(options.out, results)
    } catch (error) {
      // Continue with the other curves.
      process.stderr.write(`${name}: ${error instanceof Error ? error.message : String(error)}\n`)
      process.exitCode = 1
    }
  }
}

main().catch((error: unknown) => {
  process.stderr.write(`bench curves: ${error instanceof Error ? error.message : String(error)}\n`)
  process.exitCode = 1
})
