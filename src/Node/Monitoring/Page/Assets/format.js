const byteUnits = ['B', 'KiB', 'MiB', 'GiB', 'TiB', 'PiB'];

/** At most three digits that matter. */
export function number(value) {
  const rounded = value >= 100 ? Math.round(value) : Number(value.toPrecision(value >= 1 ? 3 : 2));
  return rounded.toLocaleString('en');
}

export function bytes(value) {
  const power = Math.max(0, Math.min(byteUnits.length - 1, Math.floor(Math.log2(value) / 10)));
  return `${number(value / 1024 ** power)} ${byteUnits[power]}`;
}

export function duration(seconds) {
  return seconds === 0 ? '0 s'
    : seconds < 1e-3 ? `${number(seconds * 1e6)} µs`
    : seconds < 1 ? `${number(seconds * 1e3)} ms`
    : seconds < 120 ? `${number(seconds)} s`
    : seconds < 7200 ? `${Math.round(seconds / 60)} min` : `${Math.round(seconds / 3600)} h`;
}

/** The time since a moment, by the browser's clock. */
export function age(at) {
  const minutes = Math.max(1, Math.round((Date.now() - new Date(at)) / 60000));
  return minutes < 120 ? `${minutes} min` : minutes < 2880 ? duration(minutes * 60)
    : count(Math.round(minutes / 1440), 'day');
}

export function count(value, noun) {
  return `${value.toLocaleString('en')} ${noun}${value === 1 ? '' : 's'}`;
}

/** The browser's local time, with the date unless that is today. */
export function time(at) {
  const date = new Date(at);
  const two = value => `${value}`.padStart(2, '0');
  const day = date.toDateString() === new Date().toDateString() ? ''
    : `${date.getFullYear()}-${two(date.getMonth() + 1)}-${two(date.getDate())} `;
  return `${day}${two(date.getHours())}:${two(date.getMinutes())}:${two(date.getSeconds())}`;
}

export function sentence(text) {
  return `${text.charAt(0).toUpperCase()}${text.slice(1)}${text.endsWith('.') ? '' : '.'}`;
}
