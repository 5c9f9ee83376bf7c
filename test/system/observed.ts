/** Returns a proxy with some methods replaced. Every other method is called on the object itself. */
export function observed<T extends object>(target: T, methods: Partial<Record<keyof T, unknown>>): T {
  return new Proxy(target, {
    get(_, name) {
      const own = methods[name as keyof T]
      if (own !== undefined) return own
      const value: unknown = Reflect.get(target, name, target)
      return typeof value === 'function' ? value.bind(target) : value
    },
    set(_, name, value) {
      return Reflect.set(target, name, value, target)
    },
  })
}
