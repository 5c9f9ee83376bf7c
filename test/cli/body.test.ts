// @needs nothing
import { Readable } from 'node:stream'
import { describe, expect, it } from 'vitest'
import { decodeContent } from '../../node/cli/io/body.ts'
import { describeBody } from '../../node/cli/io/print-message.ts'
import { readLines } from '../../node/cli/io/read-lines.ts'
import { limits } from '../../wire/limits.ts'

const bytes = (...parts: (string | number[])[]) => Buffer.concat(parts.map((part) => Buffer.from(part as string)))
const bodyOf = (input: Buffer, options = {}) => decodeContent(input, 'the file', options).body
const swapped = (text: string) => Buffer.from(text, 'utf16le').swap16()

describe('the body of a file', () => {
  it.each(['', 'plain', 'naïve ☃ 𝄞\r\n', '\uFEFFwith a mark', 'with a \0 zero'])(
    'is text when it is valid UTF-8: %j',
    (text) => {
      expect(bodyOf(bytes(text))).toBe(text)
    },
  )

  it.each([
    ['text in Windows-1252', bytes('caf', [0xe9])],
    ['text in UTF-16', bytes([0xff, 0xfe], [0x41, 0])],
    ['the start of an image', bytes([0x89], 'PNG\r\n', [0x1a, 0x0a])],
    ['half a character', bytes('a', [0xe2, 0x98])],
    ['a surrogate in UTF-8', bytes([0xed, 0xa0, 0x80])],
  ])('is bytes, all of them unchanged, when it is %s', (_, input) => {
    expect(bodyOf(input)).toEqual(input)
  })

  it('is bytes when the user says so', () => {
    expect(bodyOf(bytes('plain'), { bytes: true })).toEqual(bytes('plain'))
  })
})

describe('JSON in a file', () => {
  const text = '{"name":"Zoë"}'
  it.each([
    ['UTF-8', bytes(text)],
    ['UTF-8 with a byte-order mark', bytes('\uFEFF', text)],
    ['UTF-16 with a mark', Buffer.from(`\uFEFF${text}`, 'utf16le')],
    ['big-endian UTF-16 with a mark', swapped(`\uFEFF${text}`)],
  ])('is read in %s', (_, input) => {
    expect(bodyOf(input, { jsonBody: true })).toEqual({ name: 'Zoë' })
  })

  it('is refused in another code page', () => {
    const latin = Buffer.from('{\n"a": 1,\n"name": "Zoë"}', 'latin1')
    expect(() => bodyOf(latin, { jsonBody: true })).toThrow(
      /^the file: the text is not valid UTF-8; it may be in a code page/,
    )
  })
})

describe('the lines of an input', () => {
  const linesOf = async (...chunks: Buffer[]) => {
    const lines = []
    for await (const line of readLines({ name: 'input', stream: Readable.from(chunks) })) lines.push(line.toString())
    return lines
  }

  it.each([
    ['none', [], []],
    ['line feeds', ['a\n\nb\n'], ['a', '', 'b']],
    ['line ends of Windows, and a last line without one', ['a\r\nb'], ['a', 'b']],
    ['lines over several chunks', ['a', 'b\r', '\nc', '\n'], ['ab', 'c']],
    ['carriage returns', ['a\rb\r', '\r', '', '\n\nc\r'], ['a', 'b', '', '', 'c']],
    ['a byte-order mark', ['\uFEFFa\nb'], ['a', 'b']],
  ])('are found with %s', async (_, chunks, lines) => {
    expect(await linesOf(...chunks.map((chunk) => Buffer.from(chunk)))).toEqual(lines)
  })

  it.each([1, 2, 3, 5])('are found in UTF-16 that comes %i bytes at a time', async (size) => {
    const input = Buffer.from('\uFEFFZoë\r\n☃\n', 'utf16le')
    const chunks = Array.from({ length: Math.ceil(input.length / size) }, (_, i) =>
      input.subarray(i * size, (i + 1) * size),
    )
    expect(await linesOf(...chunks)).toEqual(['Zoë', '☃'])
  })

  it('are refused when one is too long for a message', async () => {
    const long = Buffer.alloc(limits.messageBytesMax / 2 + 1, 'x')
    await expect(linesOf(Buffer.from('a\n'), long, long)).rejects.toThrow('input, line 2, holds more than')
  })
})

describe('a body that is printed for people', () => {
  it.each<[unknown, string]>([
    ['hello', 'hello'],
    ['{not json}', '{not json}'],
    ['{"order":1}', '"{\\"order\\":1}"'],
    [{ order: 1 }, '{"order":1}'],
    ['a\nb\x1b[2J', '"a\\nb\\u001b[2J"'],
    ['42', '"42"'],
    [42, '42'],
    ['null', '"null"'],
    [null, 'null'],
    [Buffer.from('é', 'latin1'), '<1 byte> 6Q=='],
    [new Map([['a', new Set([1n])]]), '{"a":["1"]}'],
  ])('%j is shown as %s', (body, shown) => expect(describeBody(body, true)).toBe(shown))
})
