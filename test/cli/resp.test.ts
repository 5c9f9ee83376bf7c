/** The parser of replies that `meshmq migrate` uses. */
import { expect, it } from 'vitest'
import { ErrorReply, ReplyParser } from '../../node/cli/migrate/resp.ts'
import { fc, runs } from '../support/property.ts'

type Encoded = readonly [encoded: string, reply: unknown]

const bytes = fc.string({ unit: fc.constantFrom('\r', '\n', '$', '*', '1', '\xff'), maxLength: 30 })
const { reply } = fc.letrec<{ reply: Encoded }>((tie) => ({
  reply: fc.oneof(
    { maxDepth: 3 },
    bytes.map((each): Encoded => [`$${each.length}\r\n${each}\r\n`, each]),
    fc.integer().map((each): Encoded => [`:${each}\r\n`, each]),
    fc.constantFrom<Encoded>(
      ['+OK\r\n', 'OK'],
      ['$-1\r\n', null],
      ['*-1\r\n', null],
      ['-ERR no\r\n', new ErrorReply('ERR no')],
    ),
    fc
      .array(tie('reply'), { maxLength: 4 })
      .map(
        (items): Encoded => [
          `*${items.length}\r\n${items.map(([each]) => each).join('')}`,
          items.map(([, each]) => each),
        ],
      ),
  ),
}))

it('parses replies however they are split into chunks', async () => {
  const property = fc.property(fc.array(reply), fc.integer({ min: 1, max: 50 }), (replies, size) => {
    const [input, parsed] = [replies.map(([each]) => each).join(''), [] as unknown[]]
    const parser = new ReplyParser((each) => parsed.push(each))
    for (let at = 0; at < input.length; at += size)
      expect(parser.push(Buffer.from(input.slice(at, at + size), 'latin1'))).toBe(true)
    expect(parsed).toEqual(replies.map(([, each]) => each))
  })
  await fc.assert(property, { numRuns: runs(300) })
})

it.for(['HTTP/1.1 400', '\x15\x03\x03', '* OK ready\r\n'])('refuses %j', (input) => {
  expect(new ReplyParser(() => {}).push(Buffer.from(input))).toBe(false)
})
