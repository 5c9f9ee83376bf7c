/** Tests both sides of the transport with a cluster in memory. */
import { Controller, type INestMicroservice } from '@nestjs/common'
import { MessagePattern } from '@nestjs/microservices'
import { Test } from '@nestjs/testing'
import { eventTopic, streamedCallTopic } from 'meshmq'
import { TestMesh } from 'meshmq/testing'
import { concat, finalize, firstValueFrom, lastValueFrom, NEVER, of, tap, throwError, toArray } from 'rxjs'
import { delivered, list, take } from './contracts'
import { MeshmqProxy } from './meshmq.proxy'
import { Handles, MeshmqServer } from './meshmq.server'
import { StockController } from './stock.controller'

const counted = eventTopic<number>('stock.counted')
const broken = streamedCallTopic<string, string, { Gone: { at: number } }>('broken')
const endless = streamedCallTopic<string, string>('endless')
const onCounted = jest.fn()
const onStreamEnd = jest.fn()

@Controller()
class OtherController {
  @Handles(counted)
  counted() {
    onCounted()
  }

  @Handles(broken)
  broken() {
    return concat(
      of('first'),
      throwError(() => broken.error('Gone', { at: 1 })),
    )
  }

  @Handles(endless)
  endless() {
    return concat(of('first'), NEVER).pipe(finalize(onStreamEnd))
  }

  @MessagePattern('plain')
  plain(text: string) {
    return text.toUpperCase()
  }
}

let mesh: TestMesh
let service: INestMicroservice
let proxy: MeshmqProxy

beforeEach(async () => {
  mesh = await TestMesh.start()
  const module = await Test.createTestingModule({ controllers: [StockController, OtherController] }).compile()
  service = module.createNestMicroservice({
    strategy: new MeshmqServer(await mesh.connect({ logger: false }), 'stock'),
  })
  await service.listen()
  proxy = new MeshmqProxy(await mesh.connect())
  for (const sku of ['tea', 'toast', 'jam']) await lastValueFrom(proxy.emit(delivered, { sku, count: 3 }))
  await mesh.settled()
})

afterEach(async () => {
  await service.close()
  await mesh.close()
})

it('answers a call, with a contract or a name', async () => {
  expect(await lastValueFrom(proxy.send(take, { sku: 'tea', count: 1 }))).toEqual({ left: 2 })
  expect(await lastValueFrom(proxy.send('plain', 'tea'))).toBe('TEA')
})

it("passes a contract's error on", async () => {
  const error = await lastValueFrom(proxy.send(take, { sku: 'tea', count: 4 })).catch((error: unknown) => error)
  expect(take.isError(error, 'SoldOut') && error.cause.data.left).toBe(3)
})

it('streams the values of an observable, and its error after them', async () => {
  expect(await lastValueFrom(proxy.send(list, { prefix: 't' }).pipe(toArray()))).toEqual(['tea', 'toast'])
  const onChunk = jest.fn()
  const error = await lastValueFrom(proxy.send(broken, '').pipe(tap(onChunk))).catch((error: unknown) => error)
  expect([onChunk.mock.calls, broken.isError(error, 'Gone')]).toEqual([[['first']], true])
})

it('ends a stream when its caller unsubscribes', async () => {
  await firstValueFrom(proxy.send(endless, ''))
  await mesh.settled()
  expect(onStreamEnd).toHaveBeenCalled()
})

it('retries an event whose handler has failed', async () => {
  onCounted.mockImplementationOnce(() => {
    throw new Error('the database is down')
  })
  await lastValueFrom(proxy.emit(counted, 1))
  await mesh.advance(60_000)
  expect(onCounted).toHaveBeenCalledTimes(2)
})
