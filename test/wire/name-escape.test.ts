/** The names of other protocols map to valid names of the cluster, and back. */
import { expect, test } from 'vitest'
import { hasLoneSurrogate } from '../../wire/model/name-checks.ts'
import { decodeName, encodeName } from '../../wire/model/name-escape.ts'
import { queueNameProblem } from '../../wire/model/names.ts'
import { fc } from '../support/property.ts'

test('usual names are the same on both sides', () => {
  for (const name of ['orders', 'orders.new', 'amq.gen-JzTY20BRgKO', 'żółw.🐢', 'celery@host', '100%']) {
    expect(encodeName(name)).toBe(name)
    expect(decodeName(name)).toBe(name)
  }
})

test('characters that the cluster forbids become % and hex digits', () => {
  expect(encodeName('my queue')).toBe('my%20queue')
  expect(encodeName('a.*.#')).toBe('a.%2A.%23')
  expect(encodeName('.a..b.')).toBe('%2Ea.%2Eb%2E')
  expect(encodeName('a\u2028b\n')).toBe('a%E2%80%A8b%0A')
  expect(encodeName('100%25')).toBe('100%2525')
  expect(encodeName(Array(40).fill('w').join('.'))).toBe(`${Array(32).fill('w').join('.')}${'%2Ew'.repeat(8)}`)
})

test('every name of AMQP comes back from a name that the cluster accepts', async () => {
  const part = fc.oneof(fc.constantFrom('.', '%', '2', 'E', '*', '#', ' ', '\u0000'), fc.string({ unit: 'binary' }))
  const name = fc.array(part, { minLength: 1, maxLength: 60 }).map((parts) => parts.join(''))
  await fc.assert(
    fc.property(name, (original) => {
      fc.pre(original !== '' && !hasLoneSurrogate(original))
      const encoded = encodeName(original)
      expect(decodeName(encoded)).toBe(original)
      if (encoded.length < 80) expect(queueNameProblem(encoded)).toBeUndefined()
    }),
  )
})

test('a name of the SDK whose escapes are no text stays as it is', () => {
  expect(decodeName('a%FFb')).toBe('a%FFb')
})
