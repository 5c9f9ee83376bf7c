/**
 * Makes `instanceof` work across copies of the SDK. A process has two copies when a service imports `meshmq-client`,
 * and its test gets a client from `meshmq/testing`.
 */

/**
 * Makes `x instanceof shared` true even if `x` was created by another copy of the SDK. Both copies must register the
 * class under the same `name`. `instanceof` with a subclass works as usual.
 */
export function shareClass(shared: abstract new (...args: never[]) => object, name: string): void {
  const brand = Symbol.for(`meshmq.${name}`)
  Object.defineProperty(shared.prototype, brand, { value: true })
  Object.defineProperty(shared, Symbol.hasInstance, {
    value(this: unknown, value: unknown): boolean {
      if (this !== shared) return Function.prototype[Symbol.hasInstance].call(this, value)
      return typeof value === 'object' && value !== null && brand in (Object.getPrototypeOf(value) ?? {})
    },
  })
}
