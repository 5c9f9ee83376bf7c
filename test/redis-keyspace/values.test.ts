import { deepStrictEqual, strictEqual } from 'node:assert'
import { describe, expect, it } from 'vitest'
import { memberOf } from '../../node/redis-keyspace/values/members.ts'
import { byScore } from '../../node/redis-keyspace/values/sorted-set.ts'
import { type CollectionType, emptyValue, type Value, type Values } from '../../node/redis-keyspace/values/value.ts'
import { Random } from '../support/random.ts'
import { roundTrip, stateOf } from './round-trip.ts'

const lengthOf = (texts: Iterable<string>) => [...texts].join('').length

/**
 * Grows a value, to three tree levels by default, and shrinks it again. Each step changes a clone, as a transaction
 * does. Earlier versions must stay as they were, and survive a round trip.
 */
function exercise<Type extends CollectionType>(
  type: Type,
  step: (value: Values[Type], random: Random, grows: boolean) => void,
  check: (value: Values[Type]) => void,
  steps = 6000,
) {
  const random = new Random(7)
  const versions = new Map<Value, unknown>()
  let value = emptyValue(type)
  for (let i = 1; i <= steps; i++) {
    value = value.clone() as Values[Type]
    step(value, random, random.chance(i < steps / 2 ? 0.9 : 0.1))
    if (i % (steps / 10) > 0) continue
    check(value)
    check(roundTrip(value))
    versions.set(value, stateOf(value))
  }
  for (const [version, state] of versions) {
    deepStrictEqual(stateOf(version), state)
    deepStrictEqual(stateOf(roundTrip(version)), state)
  }
}

describe('a value agrees with its model, is isolated from its clones, and survives a checkpoint', () => {
  it('packed hash', () => {
    const model = new Map<string, string>()
    exercise(
      'hash',
      (hash, random, grows) => {
        const [name, value] = ['\0'.repeat(random.below(12)), '\xff'.repeat(random.below(300))]
        strictEqual(hash.get(name), model.get(name))
        if (!grows) return strictEqual(hash.delete(name), model.delete(name))
        strictEqual(hash.set(name, value), !model.has(name))
        model.set(name, value)
      },
      (hash) => deepStrictEqual([hash.entries(), hash.bytes], [[...model], lengthOf([...model].flat())]),
      500,
    )
  })

  it('large hash with TTLs', () => {
    const [model, expiries] = [new Map<string, string>(), new Map<string, number>()]
    let nowMs = 0
    exercise(
      'hash',
      (hash, random, grows) => {
        const name = `field ${random.below(2500)}`
        nowMs++
        expiries.delete(name)
        if (!grows) return strictEqual(hash.delete(name), model.delete(name))
        hash.set(name, String(nowMs))
        model.set(name, String(nowMs))
        if (nowMs < 1000 || random.chance(0.9)) return
        expiries.set(name, nowMs + random.below(900))
        hash.expire(name, expiries.get(name)!)
        const due = [...expiries].filter(([each, ms]) => ms <= nowMs && expiries.delete(each) && model.delete(each))
        strictEqual(hash.removeExpired(nowMs, 1), Math.min(1, due.length))
        hash.removeExpired(nowMs, Infinity)
      },
      (hash) => {
        deepStrictEqual(new Map(hash.entries()), model)
        deepStrictEqual([hash.bytes, hash.nextExpiryMs], [lengthOf([...model].flat()), Math.min(...expiries.values())])
      },
    )
  })

  it('set', () => {
    const model = new Set<string>()
    exercise(
      'set',
      (set, random, grows) => {
        const name = String(random.below(2500))
        if (!grows) return strictEqual(set.delete(name), model.delete(name))
        strictEqual(set.add(name), !model.has(name))
        model.add(name)
      },
      (set) => deepStrictEqual([new Set(set.slice(0, set.size)), set.bytes], [model, lengthOf(model)]),
    )
  })

  it('sorted set', () => {
    const model = new Map<string, number>()
    exercise(
      'zset',
      (zset, random, grows) => {
        const name = String(random.below(2500))
        strictEqual(zset.scoreOf(name), model.get(name))
        if (random.chance(0.004) && zset.size > 0) {
          const start = random.below(zset.size >> 1)
          const end = start + 1 + random.below(grows ? Math.min(9, zset.size - start) : zset.size - start)
          const expected = zset.slice(start, end)
          deepStrictEqual(zset.removeRange(start, end), expected)
          for (const member of expected) model.delete(member.name)
        }
        if (!grows) return strictEqual(zset.delete(name), model.delete(name))
        model.set(name, random.pick([random.below(9), random.fraction(), -Infinity, Infinity]))
        zset.set(name, model.get(name)!)
      },
      (zset) => {
        const names = [...model.keys()].sort().sort((a, b) => model.get(a)! - model.get(b)! || 0)
        deepStrictEqual([zset.size, zset.bytes], [names.length, lengthOf(names) + 8 * names.length])
        for (const [rank, name] of names.entries()) {
          const member = zset.at(rank)
          strictEqual(member.name, name)
          strictEqual(
            zset.countBefore((each) => byScore(each, member) <= 0),
            rank + 1,
          )
        }
      },
    )
  })

  it('list', () => {
    const model: string[] = []
    exercise(
      'list',
      (list, random, grows) => {
        const [element, index, isLeft] = [String(random.uint32()), random.below(model.length), random.chance(0.5)]
        const side = isLeft ? 'left' : 'right'
        if (model.length === 0 || (grows && random.chance(0.8))) {
          list.push(side, element)
          model.splice(isLeft ? 0 : model.length, 0, element)
        } else if (grows) {
          list[isLeft ? 'set' : 'insert'](index, element)
          model.splice(index, Number(isLeft), element)
        } else if (random.chance(0.7)) strictEqual(list.pop(side), isLeft ? model.shift() : model.pop())
        else list.removeRange(index, index + model.splice(index, random.chance(0.02) ? 100 : 1).length)
      },
      (list) => deepStrictEqual([list.slice(0, list.size), list.bytes], [model, lengthOf(model)]),
    )
  })

  it('stream', () => {
    const model: [bigint, string[]][] = []
    let [lastId, added, maxDeletedId] = [0n, 0, 0n]
    exercise(
      'stream',
      (stream, random, grows) => {
        if (grows || model.length === 0) {
          lastId += random.pick([1n, 1n << 70n])
          model.push([lastId, ['n', String(added++)]])
          stream.append(...model.at(-1)!)
        } else if (random.chance(0.02)) stream.removeRange(0, model.splice(0, 50).length)
        else {
          const [id] = model.splice(random.below(model.length), 1)[0]!
          deepStrictEqual([stream.delete(id), stream.delete(id)], [true, false])
          if (id > maxDeletedId) maxDeletedId = id
        }
      },
      (stream) => {
        deepStrictEqual(
          stream.slice(0, stream.size).map(({ id, fields }) => [id, fields]),
          model,
        )
        expect(stream).toMatchObject({ lastId, added, maxDeletedId, lastEntryId: model.at(-1)?.[0] ?? 0n })
      },
    )
  })
})

it('does not end a page between members with the same hash', () => {
  const twins = ['costarring', 'liquid']
  expect(memberOf(twins[0]!).hash).toBe(memberOf(twins[1]!).hash)
  const set = emptyValue('set')
  for (const name of twins) set.add(name)
  expect(set.page(0, 1)).toEqual({ start: 0, end: 2, cursor: 0 })
})
