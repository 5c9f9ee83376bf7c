// @needs nothing
import { InvalidArgumentError } from 'commander'
import { describe, expect, it } from 'vitest'
import { durationIn, formatDuration, parseDuration } from '../../node/cli/io/duration.ts'
import { nameMatches } from '../../node/cli/io/name-pattern.ts'
import {
  collectHeader,
  collectList,
  collectMembers,
  parseInteger,
  parseTime,
  readToken,
  splitServers,
  withScheme,
} from '../../node/cli/io/parse.ts'

describe('parseInteger', () => {
  it('takes whole numbers within its bounds', () => {
    expect(parseInteger(1, 10)('10')).toBe(10)
    expect(parseInteger(0)('0')).toBe(0)
  })

  it.each(['0', '11', '-1', '1.5', '1e1', 'ten', '', ' 5', '0x5'])('refuses %j from 1 to 10', (text) => {
    expect(() => parseInteger(1, 10)(text)).toThrow(InvalidArgumentError)
  })
})

describe('parseDuration', () => {
  const parse = parseDuration(0, 7 * 86_400_000)

  it.each([
    ['0', 0],
    ['1500', 1_500],
    ['500ms', 500],
    ['5s', 5_000],
    ['10m', 600_000],
    ['1.1h', 3_960_000],
    ['1h30m', 5_400_000],
    ['1 day 2 min', 86_520_000],
    ['7d', 604_800_000],
  ])('reads %s', (text, ms) => {
    expect(parse(text)).toBe(ms)
    expect(durationIn(formatDuration(ms))).toBe(ms)
  })

  it.each(['', 's', '1.5', '-5s', '5x', '1M', '1h30', '0.5ms', 'in 5s', '1e3', '7d1ms'])('refuses %j', (text) => {
    expect(() => parse(text)).toThrow(InvalidArgumentError)
  })

  it('keeps seconds as the unit of the flags that had it', () => {
    const parseSeconds = parseDuration(1_000, 60_000, 'seconds')
    expect([parseSeconds('5'), parseSeconds('1500ms')]).toEqual([5_000, 1_500])
    expect(() => parseSeconds('0')).toThrow('It must be at least 1s.')
  })
})

it.each([
  ['localhost:7101', 'ws://localhost:7101'],
  ['[::1]:7101', 'ws://[::1]:7101'],
  ['wss://a:1', 'wss://a:1'],
  ['localhost', 'localhost'],
])('withScheme turns %s into %s', (text, url) => expect(withScheme(text, false)).toBe(url))

it.each([
  ['tenant-*', ['tenant-', 'tenant-a.jobs'], ['tenant', 'my-tenant-a']],
  ['*a*ab', ['aab', 'xaxab'], ['ab', 'aabx']],
  ['ab*ba', ['abba'], ['aba']],
  ['billing.#', ['billing', 'billing.a.b'], ['billings']],
  ['a+b', ['a+b'], ['aab', 'a+bc']],
])('nameMatches selects names by %s', (pattern, matching, others) => {
  expect([...matching, ...others].filter((name) => nameMatches(pattern, name))).toEqual(matching)
})

describe('parseTime', () => {
  it('takes a date and a time, which are local unless they name a zone', () => {
    expect(parseTime('2027-01-31T09:00Z')).toEqual(new Date(Date.UTC(2027, 0, 31, 9)))
    expect(parseTime('2027-01-31 09:00:30.5+02:00')).toEqual(new Date(Date.UTC(2027, 0, 31, 7, 0, 30, 500)))
    expect(parseTime('2027-01-31T09:00')).toEqual(new Date(2027, 0, 31, 9))
    expect(parseTime('2027-01-31')).toEqual(new Date(2027, 0, 31))
  })

  it.each(['', 'tomorrow', '2027-02-30', '2027-13-01', '2027-01-31T25:00', '2027-01-31T', '1800000000'])(
    'refuses %j',
    (text) => {
      expect(() => parseTime(text)).toThrow(InvalidArgumentError)
    },
  )
})

describe('collectList', () => {
  it('splits at commas and appends to what was given before', () => {
    expect(collectList('b, c', collectList('a'))).toEqual(['a', 'b', 'c'])
  })

  it.each(['', 'a,', ',a'])('refuses the empty entry in %j', (text) => {
    expect(() => collectList(text)).toThrow(InvalidArgumentError)
  })
})

describe('collectHeader', () => {
  it('splits at the first equals sign and lets the last one win', () => {
    expect(collectHeader('a=3', collectHeader('b=x=y', { a: '1' }))).toEqual({ a: '3', b: 'x=y' })
  })

  it('reads a header as HTTP writes it, unless it has an equals sign', () => {
    expect(collectHeader('X-Id: 3', collectHeader('From:http://a:1'))).toEqual({ 'X-Id': '3', From: 'http://a:1' })
    expect(collectHeader('app:id=3')).toEqual({ 'app:id': '3' })
  })

  it.each(['a', '=b', ': b', ''])('refuses %j', (text) => {
    expect(() => collectHeader(text)).toThrow(InvalidArgumentError)
  })
})

describe('collectMembers', () => {
  it('reads a list and adds to what was given before', () => {
    const first = collectMembers('n1=ws://127.0.0.1:1,n2=ws://127.0.0.1:2')
    expect(collectMembers('n3=ws://h:3', first)).toEqual({
      n1: 'ws://127.0.0.1:1',
      n2: 'ws://127.0.0.1:2',
      n3: 'ws://h:3',
    })
  })

  it.each(['n1', '=ws://h:1', 'n1=ws://h:1,', 'n1=ws://h:1,n1=ws://h:2'])('refuses %j', (text) => {
    expect(() => collectMembers(text)).toThrow(InvalidArgumentError)
  })
})

describe('splitServers', () => {
  const both = ['ws://a:1', 'wss://b:2']

  it.each([
    'ws://a:1,wss://b:2',
    'ws://a:1 wss://b:2',
    ' ws://a:1\r\nwss://b:2\n',
    'ws://a:1, ,wss://b:2,',
    '\tws://a:1 ,\nwss://b:2',
  ])('finds two servers in %j', (text) => expect(splitServers('SERVERS', text)).toEqual(both))

  it.each([undefined, '', ' \n', ','])('finds none in %j', (text) => {
    expect(splitServers('SERVERS', text)).toBeUndefined()
  })

  it('names the variable and the wrong address, without its password', () => {
    expect(() => splitServers('SERVERS', 'ws://a:1 http://me:secret@b')).toThrow("SERVERS is wrong: 'http://b/' is not")
  })
})

describe('readToken', () => {
  it.each([
    [' abc\n', 'abc'],
    ['a,b', 'a,b'],
    ['a b', 'a b'],
    ['\r\n', undefined],
    [undefined, undefined],
  ])('reads %j as %j', (text, token) => expect(readToken('TOKEN', text)).toBe(token))

  it.each(['a\nb', 'a\tb', 'a\0'])('refuses %j', (text) => {
    expect(() => readToken('TOKEN', text)).toThrow('TOKEN holds a line feed or another control character')
  })
})
