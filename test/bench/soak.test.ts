import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { IntervalLatencies } from '../../bench/roles/interval.ts'
import type { NodeSample, Sample } from '../../bench/workloads/sampling.ts'
import { readSoak, reportSoak } from '../../bench/workloads/soak-report.ts'

const plan = { size: 128, perSecond: 1000, minutes: 20, killEverySeconds: 300 }
const MB = 1e6

/** A sample every 5 s for 20 minutes. `change` returns the differences from an idle node that is never killed. */
function samplesOf(
  change: (seconds: number, node: string) => Partial<NodeSample>,
  more: Partial<Sample> = {},
): Sample[] {
  const client = { count: 5000, p50Ms: 1, p99Ms: 4, p999Ms: 8, maxMs: 9, stallMs: 10, stalls: 0 }
  const publisher = { ...client, residentBytes: 90 * MB, loopStallMs: 1, waitedForCoreMs: 0 }
  return Array.from({ length: 240 }, (_, i) => {
    const atSeconds = 5 * (i + 1)
    const nodes = ['n1', 'n2', 'n3'].map((node) => ({
      ...{ node, startedSeconds: 0, isLeader: node === 'n1', residentBytes: 200 * MB, heapBytes: 50 * MB },
      ...{ openFiles: 40, dataBytes: 300 * MB, loopP99Ms: 1, loopStallMs: 5, waitedForCoreMs: 0, checkpoints: 0 },
      ...{ firstIndex: 1, elections: 0, slowSyncs: 0 },
      ...change(atSeconds, node),
    }))
    return {
      atSeconds,
      seconds: 5,
      disturbedBy: undefined,
      nodes,
      publisher,
      consumer: publisher,
      benchBytes: 0,
      ...more,
    }
  })
}

const verdicts = (samples: readonly Sample[]) =>
  reportSoak(plan, samples).flatMap(({ name }) => (/: (GROWS|too few samples)$/.test(name) ? [name] : []))

describe('the report of a soak', () => {
  it('reports everything as flat if nothing changes', () => {
    const rows = reportSoak(
      plan,
      samplesOf(() => ({})),
    )
    expect(rows.filter(({ name }) => name.endsWith(': flat'))).toHaveLength(12)
    expect(rows.flatMap(({ problems }) => problems)).toEqual([])
  })

  it.each([
    ['residentBytes', 'memory of a node, MB', 200 * MB],
    ['heapBytes', 'heap of a node, MB', 50 * MB],
    ['openFiles', 'open files of a node', 40],
    ['dataBytes', 'data of a node, MB', 300 * MB],
    ['loopP99Ms', 'event-loop delay p99, ms', 1],
  ] as const)('reports that %s grows on one node', (figure, name, level) => {
    const samples = samplesOf((seconds, node) => (node === 'n2' ? { [figure]: level * (1 + seconds / 1200) } : {}))
    expect(verdicts(samples)[0]).toBe(`${name}: GROWS`)
    expect(reportSoak(plan, samples).flatMap(({ problems }) => problems)[0]).toBe(
      `soak 128 B at 1,000/s: ${name} grows`,
    )
  })

  it('reports memory that grows in each process, though restarts reset it', () => {
    const samples = samplesOf((seconds) => {
      const startedSeconds = Math.floor((seconds - 5) / 300) * 300
      return { startedSeconds, residentBytes: 200 * MB + (seconds - startedSeconds) * MB }
    })
    expect(verdicts(samples)).toEqual(['memory of a node between its kills, MB: GROWS'])
  })

  it('reports no trend for a run that was too short', () => {
    expect(verdicts(samplesOf(() => ({})).slice(0, 20))).toHaveLength(12)
  })

  it('shows the time around a kill separately', () => {
    const samples = samplesOf(() => ({}))
    const slow = { ...samples[0]!.publisher, p99Ms: 900, stallMs: 800 }
    samples[70] = { ...samples[70]!, publisher: slow, disturbedBy: 'n1' }
    const [quiet, killed, , , ...checked] = reportSoak(plan, samples)
    expect(quiet).toMatchObject({ name: 'soak 128 B at 1,000/s, minutes 0–5', runs: [{ 'confirmed/s': 1000 }] })
    expect(quiet!.runs[0]!['stall after a kill ms']).toBeNaN()
    expect(killed).toMatchObject({
      name: 'soak 128 B at 1,000/s, minutes 5–10',
      runs: [{ 'p99 ms': 4, 'stall ms': 10, 'stall after a kill ms': 800 }],
    })
    expect(checked).toHaveLength(12)
  })
})

describe('the file of a soak', () => {
  let directory: string
  beforeEach(() => {
    directory = mkdtempSync(path.join(tmpdir(), 'meshmq-soak-'))
  })
  afterEach(() => rmSync(directory, { recursive: true, force: true }))

  function fileOf(...lines: readonly string[]): string {
    const file = path.join(directory, 'soak.jsonl')
    writeFileSync(file, lines.join('\n'))
    return file
  }

  it('gives the same report as the run, though the run was killed while it wrote', () => {
    // The consumer had no message, and so no latency.
    const samples = samplesOf(() => ({ loopP99Ms: Number.NaN }))
    const lines = [plan, ...samples].map((line) => JSON.stringify(line))
    expect(readSoak(fileOf(...lines, lines[1]!.slice(0, 100)))).toEqual(reportSoak(plan, samples))
  })

  it.each([[''], ['{"name":"publish 128 B at 1,000/s","minutes":2}']])('is rejected if it begins with %j', (line) => {
    expect(() => readSoak(fileOf(line))).toThrow(/soak.jsonl is not from a soak/)
  })
})

describe('the latencies of a paced client', () => {
  beforeEach(() => void vi.useFakeTimers({ toFake: ['performance'] }))
  afterEach(() => void vi.useRealTimers())

  it('are those since the last sample, and of all samples after the warm-up', () => {
    const latencies = new IntervalLatencies()
    latencies.add(500)
    latencies.take()
    latencies.add(1)
    latencies.add(3)
    expect(latencies.take()).toMatchObject({ count: 2, p50Ms: 1, maxMs: expect.closeTo(3) })
    latencies.add(7)
    expect(latencies.take()).toMatchObject({ count: 1, p50Ms: expect.closeTo(7) })
    expect(latencies.whole()).toMatchObject({ count: 3, p50Ms: expect.closeTo(3), maxMs: expect.closeTo(7) })
  })

  it('show an ongoing stall, and count it once when it ends', () => {
    const latencies = new IntervalLatencies()
    latencies.take()
    vi.advanceTimersByTime(300)
    expect(latencies.take()).toMatchObject({ count: 0, stallMs: 300, stalls: 0 })
    expect(latencies.whole()).toMatchObject({ stallMs: 300 })
    vi.advanceTimersByTime(100)
    latencies.add(400)
    expect(latencies.take()).toMatchObject({ stallMs: 400, stalls: 1 })
    vi.advanceTimersByTime(100)
    latencies.add(1)
    expect(latencies.take()).toMatchObject({ stallMs: 100, stalls: 0 })
    expect(latencies.whole()).toMatchObject({ stallMs: 400, stalls: 1 })
  })
})
