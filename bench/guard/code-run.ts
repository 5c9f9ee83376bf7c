/**
 * Counts how much code runs: each character of the source, as often as V8 ran its block. Unlike time, the count is the
 * same on each machine, and unlike memory it does not depend on what V8 has compiled.
 */
import { readFileSync } from 'node:fs'
import { Session } from 'node:inspector/promises'
import path from 'node:path'
import { fileURLToPath } from 'node:url'

/** V8 does not count the calls of a function that it has optimized or inlined. So the process must not optimize. */
export const codeRunOptions = ['--no-opt', '--no-maglev']

/** The executed code of one function, without its nested functions. */
export interface FunctionRun {
  readonly name: string
  readonly file: string
  readonly calls: number
  readonly characters: number
}

export class CodeRun {
  readonly #session = new Session()

  /**
   * The process needs `codeRunOptions`.
   * Has to be called before the code is loaded, since V8 counts blocks only in functions that it compiles afterwards.
   */
  async start(): Promise<void> {
    this.#session.connect()
    await this.#session.post('Profiler.enable')
    await this.#session.post('Profiler.startPreciseCoverage', { callCount: true, detailed: true })
  }

  /** Resets the counters. */
  async reset(): Promise<void> {
    await this.#session.post('Profiler.takePreciseCoverage')
  }

  /** The code that ran since the last reset. Node's own functions are left out. */
  async take(): Promise<FunctionRun[]> {
    const { result } = await this.#session.post('Profiler.takePreciseCoverage')
    return result.flatMap(({ url, functions }) => {
      if (!url.startsWith('file:')) return []
      const fileAt = filesOf(url)
      const characters = charactersRun(functions.map(({ ranges }) => ranges))
      return functions.map(({ functionName, ranges: [body] }, i) => ({
        name: functionName || '(anonymous)',
        file: fileAt(body!.startOffset),
        calls: body!.count,
        characters: characters[i]!,
      }))
    })
  }
}

/** Maps an offset in the bundle to its source file. esbuild writes the path above each source. */
function filesOf(url: string): (offset: number) => string {
  const file = fileURLToPath(url)
  const heads = [...readFileSync(file, 'utf8').matchAll(/^ *\/\/ ([\w./-]+\.ts)$/gm)]
  return (offset) => heads.findLast(({ index }) => index < offset)?.[1] ?? path.basename(file)
}

interface Range {
  readonly startOffset: number
  readonly endOffset: number
  readonly count: number
}

/**
 * Returns the executed characters of each function in a file. The ranges of all functions are nested, and the innermost
 * range around a character has its execution count.
 */
export function charactersRun(functions: readonly (readonly Range[])[]): number[] {
  const characters = functions.map(() => 0)
  const around: (Range & { readonly owner: number })[] = []
  const sorted = functions
    .flatMap((ranges, owner) => ranges.map((range) => ({ ...range, owner })))
    .sort((a, b) => a.startOffset - b.startOffset || b.endOffset - a.endOffset)
  for (const range of sorted) {
    while (around.length > 0 && around.at(-1)!.endOffset <= range.startOffset) around.pop()
    const length = range.endOffset - range.startOffset
    const outer = around.at(-1)
    if (outer !== undefined) characters[outer.owner]! -= length * outer.count
    characters[range.owner]! += length * range.count
    around.push(range)
  }
  return characters
}
