import { describe, expect, it } from 'vitest'
import { type Body, FORMS, inspect, padded } from '../../../jepsen-lite/workloads/padding.ts'

const MIB = 1024 * 1024
const findingsOf = (body: unknown) => inspect({ body }).findings

/** A copy of the body, whose padding of `size` bytes was edited. */
function edited(body: Body, size: number, edit: (padding: Buffer) => void): Body {
  if (body instanceof Uint8Array) {
    const copy = Buffer.from(body)
    edit(copy.subarray(copy.length - size))
    return copy
  }
  const padding = Buffer.from(body.padding as string)
  edit(padding)
  return { ...body, padding: typeof body.padding === 'string' ? padding.toString() : padding }
}

describe.each(FORMS)('a body of the form %s', (form) => {
  const bodyOf = (id: number, padding: number) => padded({ id, fates: ['nack'] }, { padding, form })

  it.each([0, 1, 2, 3, 1023, 1024, MIB])('with %i bytes of padding is correct when it is made', (padding) => {
    expect(inspect({ body: bodyOf(7, padding) })).toEqual({
      fields: { id: 7, fates: ['nack'] },
      shape: { padding, form },
      findings: padding < 1024 ? {} : { size: padding },
    })
  })

  it.each([0, 70_000, MIB - 1])('is corrupt if one bit at offset %i is wrong', (at) => {
    const body = edited(bodyOf(7, MIB), MIB, (padding) => padding.writeUInt8(padding[at]! ^ 1, at))
    const difference = `its padding of ${MIB} bytes differs from offset ${at} to ${at}`
    expect(findingsOf(body)).toEqual({ size: MIB, corrupt: true, difference })
  })

  it('is corrupt if a part is from another message of the same size', () => {
    for (let other = 1; other <= 300; other++) {
      const body = edited(bodyOf(0, 64), 64, (padding) => {
        edited(bodyOf(other, 64), 64, (stale) => stale.copy(padding, 16, 16, 24))
      })
      expect(findingsOf(body).corrupt).toBe(true)
    }
  })

  it.each([1, 26, 256, 4096, 65_536])('is corrupt if a part is from %i bytes earlier in the same body', (distance) => {
    const body = edited(bodyOf(7, 100_000), 100_000, (padding) => padding.copyWithin(distance, 0, 16))
    expect(findingsOf(body).corrupt).toBe(true)
  })
})

describe('a padded body', () => {
  it('has one of several sizes by default, for any number of slots', () => {
    for (const concurrency of [3, 6, 8, 10]) {
      const bodies = Array.from({ length: 20 }, (_, i) => padded({ id: 2 + i * concurrency }))
      expect(new Set(bodies.map((body) => inspect({ body }).shape.padding))).toEqual(new Set([0, 30, 200, 2_000]))
    }
  })

  it('is corrupt if any of its bytes is wrong, or if it is cut short or extended', () => {
    const body = padded({ id: 7, fates: ['nack'] }, { padding: 20, form: 'binary' }) as Buffer
    const flipped = [...body.keys()].map((at) => body.map((byte, i) => (i === at ? byte ^ 1 : byte)))
    const cut = [...body.keys()].map((length) => body.subarray(0, length))
    const all = [...flipped, ...cut, Buffer.concat([body, Buffer.alloc(1)])]
    expect(all.filter((each) => findingsOf(each).corrupt !== true)).toEqual([])
  })

  it('is corrupt if a field is changed, added or missing', () => {
    const body = padded({ id: 7, key: 'k' }, { padding: 100 })
    const changes = [{ id: 8 }, { key: 'x' }, { size: 2 ** 40 }, { more: 1 }, { size: undefined }, { padding: null }]
    for (const change of changes) expect(findingsOf({ ...body, ...change }).corrupt).toBe(true)
    expect(findingsOf(null).corrupt).toBe(true)
  })

  it('is corrupt if it cannot be decoded', () => {
    const message = {
      get body() {
        return JSON.parse('{"id":')
      },
    }
    expect(inspect(message).findings).toEqual({ corrupt: true, difference: 'it cannot be decoded' })
  })
})
