/** A microservice with an event, a call and a streamed call. */
import { Controller } from '@nestjs/common'
import { Payload } from '@nestjs/microservices'
import { filter, from, type Observable } from 'rxjs'
import { delivered, type Item, list, take } from './contracts'
import { Handles } from './meshmq.server'

@Controller()
export class StockController {
  private readonly counts = new Map<string, number>()

  @Handles(delivered)
  add(@Payload() { sku, count }: Item): void {
    this.counts.set(sku, (this.counts.get(sku) ?? 0) + count)
  }

  @Handles(take)
  take(@Payload() { sku, count }: Item): { left: number } {
    const left = this.counts.get(sku) ?? 0
    if (left < count) throw take.error('SoldOut', { left })
    this.counts.set(sku, left - count)
    return { left: left - count }
  }

  @Handles(list)
  list(@Payload('prefix') prefix: string): Observable<string> {
    return from(this.counts.keys()).pipe(filter((sku) => sku.startsWith(prefix)))
  }
}
