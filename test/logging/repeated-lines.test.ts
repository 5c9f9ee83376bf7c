import { expect, it } from 'vitest'
import type { LogFields, Logger } from '../../node/logging/logger.ts'
import { RepeatedLines } from '../../node/logging/repeated-lines.ts'

const MINUTE_MS = 60_000

/** A logger that keeps its lines, behind the wrapper and with a clock that the test moves. */
class Scene {
  readonly lines: string[] = []
  #nowMs = 0
  readonly #timers = new Set<{ atMs: number; callback: () => void }>()
  readonly repeats = new RepeatedLines(this.#keeping(''), {
    setTimer: (ms, callback) => {
      const timer = { atMs: this.#nowMs + ms, callback }
      this.#timers.add(timer)
      return () => void this.#timers.delete(timer)
    },
  })
  readonly logger = this.repeats.logger

  #keeping(prefix: string): Logger {
    const at =
      (level: string) =>
      (message: string, fields: LogFields = {}) =>
        void this.lines.push([`${prefix}${level}`, message, ...Object.values(fields)].join(' '))
    const child = (fields: LogFields) => this.#keeping(`${Object.values(fields)} `)
    return { debug: at('debug'), info: at('info'), warn: at('warn'), error: at('error'), child }
  }

  /** Lets time pass, and returns the lines that are written meanwhile. */
  pass(ms: number): string[] {
    this.lines.length = 0
    this.#nowMs += ms
    for (const timer of [...this.#timers]) {
      if (timer.atMs <= this.#nowMs && this.#timers.delete(timer)) timer.callback()
    }
    return [...this.lines]
  }
}

it('writes a line at once, and does not repeat it', () => {
  const { lines, logger } = new Scene()
  logger.warn('refused', { peer: 'n3', error: new Error('secret') })
  for (let i = 0; i < 812; i++) logger.warn('refused', { peer: 'n3', error: new Error('secret') })
  expect(lines).toEqual(['warn refused n3 Error: secret'])
})

it('writes the count after a minute, then every five minutes, and forgets a line that does not come again', () => {
  const scene = new Scene()
  const say = (times: number) => {
    for (let i = 0; i < times; i++) scene.logger.warn('refused', { peer: 'n3' })
  }
  say(3)
  expect(scene.pass(MINUTE_MS)).toEqual(['warn refused n3 2 times in 1 min'])
  say(812)
  expect(scene.pass(4 * MINUTE_MS)).toEqual([])
  expect(scene.pass(MINUTE_MS)).toEqual(['warn refused n3 812 times in 5 min'])
  expect(scene.pass(5 * MINUTE_MS)).toEqual([])
  say(1)
  expect(scene.lines).toEqual(['warn refused n3'])
})

it('counts lines of another level, text, field or parent by themselves, and writes all debug and info lines', () => {
  const { lines, logger } = new Scene()
  logger.warn('a', { peer: 'n1' })
  logger.error('a', { peer: 'n1' })
  logger.warn('b', { peer: 'n1' })
  logger.warn('a', { peer: 'n2' })
  logger.child?.({ node: 'x' }).warn('a', { peer: 'n1' })
  for (let i = 0; i < 2; i++) {
    logger.debug('c')
    logger.info('d')
  }
  expect(lines).toEqual([
    'warn a n1',
    'error a n1',
    'warn b n1',
    'warn a n2',
    'x warn a n1',
    'debug c',
    'info d',
    'debug c',
    'info d',
  ])
})

it('writes the counts when it ends', () => {
  const scene = new Scene()
  scene.logger.error('a')
  scene.logger.error('a')
  scene.repeats.end()
  expect(scene.lines).toEqual(['error a', 'error a 1 time more'])
  expect(scene.pass(10 * MINUTE_MS)).toEqual([])
})
