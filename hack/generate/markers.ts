/** Replaces the text between `<!-- name -->` and `<!-- /name -->` in a page. */
export function replaceBetweenMarkers(page: string, name: string, text: string): string {
  const betweenMarkers = new RegExp(`(?<=<!-- ${name} -->)[^]*(?=<!-- /${name} -->)`);
  if (!betweenMarkers.test(page)) throw new Error(`the page has no <!-- ${name} --> markers`);

  return page.replace(betweenMarkers, () => `\n\n${text}\n\n`);
}
