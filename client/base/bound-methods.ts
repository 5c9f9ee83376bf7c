/**
 * Makes methods of a class work without their object, as in `const { ack } = message`. A method is bound when it is
 * read, so unused methods cost nothing. It can still be replaced on one object, as test spies do.
 */
export function bindOnAccess<T extends object>(prototype: T, names: readonly (keyof T)[]): void {
  for (const name of names) {
    const method = prototype[name] as (...args: unknown[]) => unknown
    Object.defineProperty(prototype, name, {
      configurable: true,
      get(this: T) {
        return Object.prototype.isPrototypeOf.call(prototype, this) ? method.bind(this) : method
      },
      set(this: T, value: unknown) {
        Object.defineProperty(this, name, { value, configurable: true, writable: true })
      },
    })
  }
}
