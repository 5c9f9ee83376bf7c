// @needs nothing
import { mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { homedir } from 'node:os'
import path from 'node:path'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { expandHome, readTextFile } from '../../node/base/text-file.ts'
import { readContent } from '../../node/cli/io/body.ts'
import { readConfigFile } from '../../node/cli/io/config-file.ts'
import { realDiskFolder } from '../support/place.ts'

let directory: string
let file: string

beforeEach(() => {
  directory = realDiskFolder()
  file = path.join(directory, 'n1.json')
})

afterEach(() => rmSync(directory, { recursive: true, force: true }))

const read = (content: string | Uint8Array) => {
  writeFileSync(file, content)
  return readConfigFile(file)
}

const utf16be = (text: string) => Buffer.from(text, 'utf16le').swap16()

describe('a hand-written configuration file is read', () => {
  const text = '{ "id": "n1", "dataDir": "/data/größe" }'
  it.each<[string, string | Uint8Array]>([
    ['as UTF-8', text],
    ['with a byte-order mark', `\ufeff${text}`],
    ['as UTF-16 of Notepad', Buffer.from(`\ufeff${text}`, 'utf16le')],
    ['as UTF-16 with the other order of bytes', utf16be(`\ufeff${text}`)],
    ['with the line ends of Windows', text.replaceAll(' ', '\r\n')],
    ['with commas after the last entry', text.replace(' }', ',\n}')],
    ['with comments', `// the node's own\n${text.replace(',', ', /* on the\n second disk */')} // end`],
  ])('%s', (_, content) => {
    expect(read(content)).toEqual({ id: 'n1', dataDir: '/data/größe' })
  })

  it('with slashes and commas inside strings, which stay as they are', () => {
    const value = { secret: 'a//b /* c */ ,} ,] \\" // d', cluster: { n1: 'ws://127.0.0.1:7101' } }
    expect(read(JSON.stringify(value))).toEqual(value)
  })

  it('with a field named __proto__, which is a field like any other', () => {
    expect(Object.keys(read('{ "cluster": { "__proto__": { "n1": "ws://a:1" } } }').cluster!)).toEqual(['__proto__'])
  })

  it('with lists as on the command line, and numbers in quotation marks', () => {
    const content = {
      cluster: 'n1=ws://a:1, n2=ws://b:2',
      tokens: 'x, y',
      origins: 'https://a',
      heartbeatMs: '50',
      drainMs: '1m',
    }
    expect(read(JSON.stringify(content))).toEqual({
      cluster: { n1: 'ws://a:1', n2: 'ws://b:2' },
      tokens: ['x', 'y'],
      origins: ['https://a'],
      heartbeatMs: 50,
      drainMs: 60_000,
    })
  })
})

describe('a syntax error in a configuration file is reported with its line', () => {
  it.each([
    ['a comma that is missing', '{\n  "id": "n1"\n  "listen": "x"\n}', 3, 'comma expected'],
    [
      'a name without quotation marks',
      '{\r\n  "id": "n1",\r\n  listen: "x"\r\n}',
      3,
      "unexpected 'l'; names and strings need straight double quotes",
    ],
    ['a text that does not end', '{\n  "id": "n1,\n  "listen": "x"\n}', 2, 'a string has no closing quotation mark'],
    ['quotation marks of a word processor', '{\n\n  "id": “n1”\n}', 3, "unexpected '“'"],
    ['a bracket too many', '{\n  "id": "n1" }\n}', 3, 'there is more text after the end'],
    ['an end that is missing', '{\n  "id": "n1"\n', 3, "a '}' is missing"],
    [
      'a huge text that is cut short',
      `{\n"id": "${'\\"'.repeat(1_000_000)}`,
      2,
      'a string has no closing quotation mark',
    ],
    ['no content', '', 1, 'the file is empty'],
    ['a path of Windows', '{\n"dataDir": "C:\\data"}', 2, 'a string has an invalid escape; write a backslash as \\\\'],
  ])('%s', (_, content, line, why) => {
    expect(() => read(content)).toThrow(`n1.json is not valid JSON: line ${line}: ${why}`)
  })

  it('or with its cause, if the file is nested too deeply to find the line', () => {
    expect(() => read(`{ "id": ${'['.repeat(100_000)}`)).toThrow('n1.json is nested too deeply')
  })

  it('names the option whose list is wrong', () => {
    expect(() => read('{ "cluster": "n1" }')).toThrow(/n1\.json: cluster: It must be a list such as/)
  })
})

describe('a path that begins with ~', () => {
  it('is in the home directory', () => {
    expect([expandHome('~/no-such/meshmq'), expandHome('/a/~/b'), expandHome('~other/x')]).toEqual([
      path.join(homedir(), 'no-such/meshmq'),
      '/a/~/b',
      '~other/x',
    ])
  })

  it('is taken literally if a directory has that name, so that its data stay in use', () => {
    const before = process.cwd()
    mkdirSync(path.join(directory, '~', 'meshmq'), { recursive: true })
    process.chdir(directory)
    try {
      expect(expandHome('~/meshmq')).toBe('~/meshmq')
    } finally {
      process.chdir(before)
    }
  })
})

it('the error for a directory names it, also as the body of a message', async () => {
  const error = { code: 'EISDIR', message: expect.stringContaining(directory) }
  expect(() => readTextFile(directory)).toThrow(expect.objectContaining(error))
  await expect(readContent(undefined, { file: directory })).rejects.toMatchObject(error)
})

it('a secret of one character is read as it is', () => {
  writeFileSync(file, 'x')
  expect(readTextFile(file)).toBe('x')
})

it('Nested options take durations and quoted numbers too', () => {
  const given = {
    kafka: { consumerSessionTimeoutMs: '45s', partitions: '4' },
    bucket: { localBytes: '9', region: '1' },
  }
  expect(read(JSON.stringify(given))).toEqual({
    kafka: { consumerSessionTimeoutMs: 45_000, partitions: 4 },
    bucket: { localBytes: 9, region: '1' },
  })
})

it.each(['{ "issuers": { "a": {} },\n"issuers": { "b": {} } }', '{ "issuers": { "a": {},\n"a": {} } }'])(
  'A repeated field is refused with its line: %j',
  (text) => expect(() => read(text)).toThrow(/line 2: .* twice/),
)
