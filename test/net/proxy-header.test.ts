import { describe, expect, it } from 'vitest'
import { parseHeader } from '../../node/net/proxy/header.ts'
import { fc, runs } from '../support/property.ts'

const SIGNATURE = Buffer.from('0d0a0d0a000d0a515549540a', 'hex')
const u16 = (value: number) => [value >> 8, value & 255]
const version2 = (command: number, protocol: number, rest: readonly number[]) =>
  Buffer.concat([SIGNATURE, Buffer.from([command, protocol, ...u16(rest.length)]), Buffer.from(rest)])
const bytesOf = (minLength: number, maxLength = minLength) =>
  fc.uint8Array({ minLength, maxLength }).map((bytes) => [...bytes])
const ports = fc.nat(65_535)
const options = { numRuns: runs(3000) }

/** An address as bytes and as text. No group of an IPv6 address is 0, so it has only one short form. */
const addresses = fc.oneof(
  bytesOf(4).map((bytes) => ({ bytes, host: bytes.join('.'), name: 'TCP4', protocol: 0x11 })),
  fc.array(fc.integer({ min: 1, max: 65_535 }), { minLength: 8, maxLength: 8 }).map((groups) => {
    const host = groups.map((group) => group.toString(16)).join(':')
    return { bytes: groups.flatMap(u16), host, name: 'TCP6', protocol: 0x21 }
  }),
)
const headers = fc
  .tuple(addresses, ports, fc.boolean(), bytesOf(0, 40))
  .map(([{ bytes, host, name, protocol }, port, isText, fields]) => ({
    client: { host, port },
    header: isText
      ? Buffer.from(`PROXY ${name} ${host} ${name === 'TCP4' ? '10.0.0.1' : '::1'} ${port} 7101\r\n`)
      : version2(0x21, protocol, [...bytes, ...bytes.map(() => 9), ...u16(port), ...u16(7101), ...fields]),
  }))
const damaged = fc
  .tuple(headers, fc.array(fc.tuple(fc.nat(), fc.nat(255)), { maxLength: 3 }), bytesOf(0, 120))
  .map(([{ header }, changes, rest]) => {
    for (const [at, value] of changes) header[at % header.length] = value
    return Buffer.concat([header, Buffer.from(rest)])
  })

describe('a PROXY header', () => {
  it('gives the client once it is complete, wherever the bytes are split and whatever follows', async () => {
    await fc.assert(
      fc.property(headers, bytesOf(0, 20), ({ header, client }, rest) => {
        const bytes = Buffer.concat([header, Buffer.from(rest)])
        for (let end = 0; end <= bytes.length; end++) {
          const expected = end < header.length ? undefined : { kind: 'header', length: header.length, client }
          expect(parseHeader(bytes.subarray(0, end))).toEqual(expected)
        }
      }),
      options,
    )
  })

  it('gets one verdict however it is damaged and split', async () => {
    await fc.assert(
      fc.property(damaged, fc.nat(), (bytes, cut) => {
        const early = parseHeader(bytes.subarray(0, cut % bytes.length))
        if (early !== undefined) expect(parseHeader(bytes)).toEqual(early)
        if (early?.kind === 'header') expect(early.length).toBeLessThanOrEqual(cut % bytes.length)
      }),
      options,
    )
  })

  it('cannot go on forever', async () => {
    await fc.assert(
      fc.property(damaged, fc.nat(255), (bytes, filler) => {
        const longest = bytes[0] === SIGNATURE[0] ? 16 + 65_535 : 107
        const endless = Buffer.concat([bytes.subarray(0, 20), Buffer.alloc(longest - 20, filler)])
        expect(parseHeader(endless)).toBeDefined()
      }),
      options,
    )
  })

  it('may have the largest size of its version', () => {
    const address = Array(8).fill('ffff').join(':')
    expect(parseHeader(Buffer.from(`PROXY UNKNOWN ${address} ${address} 65535 65535\r\n`))).toEqual({
      kind: 'header',
      length: 107,
    })
    expect(parseHeader(version2(0x21, 0x11, Array(65_535).fill(1)))).toMatchObject({ length: 65_551 })
  })

  it('gives an IPv6 address as a socket would', () => {
    const mapped = [...Array(10).fill(0), 255, 255, 203, 0, 113, 7]
    const all = [
      Buffer.from('PROXY TCP6 2001:0DB8:0:0:0:0:0:1 ::1 1 2\r\n'),
      version2(0x21, 0x21, [...mapped, ...mapped, 0, 1, 0, 2]),
    ]
    expect(all.map(parseHeader)).toMatchObject([
      { client: { host: '2001:db8::1' } },
      { client: { host: '::ffff:203.0.113.7' } },
    ])
  })

  it.each([
    ['UNKNOWN', Buffer.from('PROXY UNKNOWN\r\n')],
    ['LOCAL', version2(0x20, 0, [])],
    ['LOCAL with addresses', version2(0x20, 0x11, Array(12).fill(1))],
    ['an unspecified protocol', version2(0x21, 0, [1, 2])],
    ['UDP', version2(0x21, 0x12, Array(12).fill(1))],
    ['a Unix socket', version2(0x21, 0x31, Array(216).fill(1))],
  ])('names no client with %s', (_, header) => {
    expect(parseHeader(header)).toEqual({ kind: 'header', length: header.length })
  })

  it.each([
    'TCP4 1.2.3.4 1.2.3.4 1',
    'TCP4 1.2.3.4 1.2.3.4 1 2 ',
    'TCP4  1.2.3.4 1.2.3.4 1 2',
    'TCP4 01.2.3.4 1.2.3.4 1 2',
    'TCP4 1.2.3.4 1.2.3.256 1 2',
    'TCP4 1.2.3.4 1.2.3.4 01 2',
    'TCP4 1.2.3.4 1.2.3.4 1 65536',
    'TCP4 1.2.3.4 1.2.3.4 1 2\n',
    'TCP4 ::1 ::1 1 2',
    'TCP6 1.2.3.4 1.2.3.4 1 2',
    'TCP6 fe80::1%eth0 ::1 1 2',
    'UDP4 1.2.3.4 1.2.3.4 1 2',
    `UNKNOWN ${'x'.repeat(92)}`,
  ])('is malformed as %j', (line) => {
    expect(parseHeader(Buffer.from(`PROXY ${line}\r\n`))).toMatchObject({ kind: 'malformed' })
  })

  it.each([
    ['version', 0x31, 0x11, 12],
    ['command', 0x22, 0x11, 12],
    ['family', 0x21, 0x41, 12],
    ['transport', 0x21, 0x13, 12],
    ['length for IPv4', 0x21, 0x11, 11],
    ['length for IPv6', 0x21, 0x21, 35],
  ])('is malformed with a wrong %s', (_, command, protocol, length) => {
    expect(parseHeader(version2(command, protocol, Array(length).fill(1)))).toMatchObject({ kind: 'malformed' })
  })

  it.each(['POST /', 'PING\r\n', '\r\nPING', '\x16', 'AMQP', '\0'])('is absent from %j', (start) => {
    expect(parseHeader(Buffer.from(start))).toEqual({ kind: 'absent' })
  })
})
