/** The users of a cluster, and their roles. */
export const users = {
  create: 'Create a user',
  created: '{{name}} can log in now',
  name: 'Name',
  none: 'Only owners create and delete users.',
  password: 'Password',
  role: 'Role',
  roles: {
    admin: 'Changes everything, but creates no users and lets no servers join',
    operator: 'Starts and stops machines, and uses their consoles',
    owner: 'Changes everything',
    viewer: 'Sees everything, and changes nothing',
  },
  title: 'Users',
  you: 'you',
};
