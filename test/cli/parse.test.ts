import { InvalidArgumentError } from 'commander'
import { describe, expect, it } from 'vitest'
import {
  collectHeader,
  collectList,
  collectMembers,
  parseInteger,
  parseTime,
  readToken,
  splitServers,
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

  it.each(['a', '=b', ''])('refuses %j', (text) => {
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
