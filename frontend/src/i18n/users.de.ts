/** Die Benutzer eines Clusters und ihre Rollen. */
export const users = {
  create: 'Benutzer anlegen',
  created: '{{name}} kann sich jetzt anmelden',
  name: 'Name',
  none: 'Nur Eigentümer legen Benutzer an und löschen sie.',
  password: 'Passwort',
  role: 'Rolle',
  roles: {
    admin: 'Ändert alles, aber legt keine Benutzer an und lässt keine Server beitreten',
    operator: 'Startet und stoppt Maschinen und benutzt ihre Konsolen',
    owner: 'Ändert alles',
    viewer: 'Sieht alles und ändert nichts',
  },
  title: 'Benutzer',
  you: 'Sie',
};
