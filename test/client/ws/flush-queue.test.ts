import { setImmediate as nextEvent } from 'node:timers/promises'
import { expect, it } from 'vitest'
import { queueFlush, runAndFlush, soon } from '../../../client/ws/flush-queue.ts'

function recorder() {
  const events: string[] = []
  return { events, note: (event: string) => () => void events.push(event) }
}

it('runAndFlush calls the queued callbacks in order, including those of callbacks and of a nested run', () => {
  const { events, note } = recorder()
  runAndFlush(() => {
    queueFlush(() => queueFlush(note('c')))
    runAndFlush(() => queueFlush(note('a')))
    soon(note('b'))
    events.push('work')
  })
  expect(events).toEqual(['work', 'a', 'b', 'c'])
  runAndFlush(() => {})
  expect(events).toHaveLength(4)
})

it.each([queueFlush, soon])(
  'outside runAndFlush, %o calls back after the running code and before the next event',
  async (later) => {
    const { events, note } = recorder()
    setImmediate(note('next event'))
    later(note('callback'))
    events.push('running code')
    await nextEvent()
    expect(events).toEqual(['running code', 'callback', 'next event'])
  },
)

it('a callback of `soon` runs within runAndFlush, so its frames need no tick', async () => {
  const { events, note } = recorder()
  soon(() => {
    queueMicrotask(note('microtask'))
    queueFlush(note('write'))
  })
  await nextEvent()
  expect(events).toEqual(['write', 'microtask'])
})

it.each(['work', 'callback'])(
  'an error of the %s reaches the caller, and each callback still runs once',
  async (failing) => {
    const { events, note } = recorder()
    const happen = (event: string) => {
      events.push(event)
      if (event === failing) throw new Error('it broke')
    }
    const work = () => {
      queueFlush(() => happen('callback'))
      queueFlush(note('last'))
      happen('work')
    }
    expect(() => runAndFlush(work)).toThrow('it broke')
    await nextEvent()
    runAndFlush(() => queueFlush(note('next turn')))
    expect(events).toEqual(['work', 'callback', 'last', 'next turn'])
  },
)
