import { describe, expect, expectTypeOf, it } from 'vitest'
import type { Queries } from '../../client/connection/queries.ts'
import { QueryPermissions } from '../../node/gateway/queries/permissions.ts'
import type { QueryTable } from '../../node/gateway/queries/table/row.ts'
import { parse, queryTable, rowOf } from '../../node/gateway/queries/table/table.ts'
import { Machine } from '../../node/machine/index.ts'
import type { QueueConsumer } from '../../wire/frames/queries.ts'
import { FakeSocket, sessionOn } from './fake-client.ts'

describe('the query table', () => {
  it('lets a user without permissions run only these queries', () => {
    const user = { kind: 'user', name: 'nobody' } as never
    const permissions = new QueryPermissions(sessionOn(new FakeSocket(), {}, { user }), new Machine())
    const isOpen = (what: string) => {
      try {
        rowOf(what).permission({ name: 'other', consistent: false, cursor: {} } as never, permissions)
        return true
      } catch (error) {
        expect(error).toMatchObject({ code: 'Forbidden' })
        return false
      }
    }
    const open = [...Object.keys(queryTable), 'unknown', 'constructor'].filter(isOpen)
    expect(open.sort()).toEqual([
      'cluster',
      'hashPassword',
      'isRouted',
      'redisUsage',
      'renewLogin',
      'schedules',
      'scramVerifiers',
    ])
  })

  it('drops the fields that have a wrong type or belong to another kind', () => {
    const query = { id: 1, what: 'list', max: -1, descending: 1, after: 'a', waitMs: 5, consistent: 'yes' } as never
    expect(parse(rowOf('list'), query)).toStrictEqual({ id: 1, what: 'list', name: '', after: 'a', consistent: false })
  })

  // The type check runs these assertions.
  it('is complete by its type', () => {
    type Row = QueryTable['consumers']
    expectTypeOf<Omit<QueryTable, 'consumers'>>().not.toExtend<QueryTable>()
    expectTypeOf<Omit<Row, 'permission'>>().not.toExtend<Row>()
    expectTypeOf<Omit<Row, 'audit'>>().not.toExtend<Row>()
    expectTypeOf<Omit<Row, 'parse'>>().not.toExtend<Row>()
    expectTypeOf<Omit<Row['parse'], 'max'>>().not.toExtend<Row['parse']>()
    expectTypeOf<() => boolean>().not.toExtend<Row['permission']>()
    expectTypeOf<() => string>().not.toExtend<Row['answer']>()
    expectTypeOf((queries: Queries) => queries.ask('consumers', {})).returns.resolves.toEqualTypeOf<QueueConsumer[]>()
  })
})
